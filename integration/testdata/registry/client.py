"""Plays another team, with Confluent's client. TestSchemaRegistryOfForeignTopics runs it.

    client.py encode REGISTRY          registers schemas, and prints records with their schemas as JSON
    client.py write BROKERS FILE       writes the records of such a file to Kafka
    client.py read REGISTRY BROKERS N  prints the first N records of each outbound topic

The output of "encode" is also the file consumers/connectors/registry/testdata/python.json.
"""

import base64
import json
import sys
import urllib.request

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, topic_subject_name_strategy
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

import arrivals_pb2

NAMING = {"subject.name.strategy": topic_subject_name_strategy}


def scan_schema(*fields):
    return json.dumps({"type": "record", "name": "Scan", "namespace": "logistics", "fields": fields})


PARCEL = {"name": "parcel", "type": "string"}
DEPOT = {"name": "depot", "type": "string"}
SCANNER = {"type": "record", "name": "Scanner", "namespace": "logistics", "fields": [{"name": "serial", "type": "int"}]}

AVRO_FIRST = scan_schema(PARCEL, DEPOT, {"name": "grams", "type": "int"})
AVRO_EVOLVED = scan_schema({"name": "labels", "type": {"type": "array", "items": "string"}, "default": []}, DEPOT, PARCEL)
AVRO_REFERRING = scan_schema({"name": "scanner", "type": "logistics.Scanner"}, PARCEL, DEPOT)
AVRO_INCOMPATIBLE = scan_schema(PARCEL, {"name": "depot", "type": "int"})
JSON_SCHEMA = json.dumps({
    "title": "Scan",
    "type": "object",
    "properties": {"parcel": {"type": "string"}, "depot": {"type": "string"}, "labels": {"type": "array"}},
})


def encode(url):
    registry = SchemaRegistryClient({"url": url})
    registry.register_schema("logistics.Scanner", Schema(json.dumps(SCANNER), "AVRO"))
    referring = Schema(AVRO_REFERRING, "AVRO", [SchemaReference("logistics.Scanner", "logistics.Scanner", 1)])

    def avro(schema, **fields):
        return "scans.avro", AvroSerializer(registry, schema, conf=NAMING), lambda key: {"parcel": key, **fields}

    def protobuf(message, **fields):
        serializer = ProtobufSerializer(message, registry, NAMING)
        return "scans.protobuf", serializer, lambda key: message(parcel=key, **fields)

    def in_json(**fields):
        return "scans.json", JSONSerializer(JSON_SCHEMA, registry, conf=NAMING), lambda key: {"parcel": key, **fields}

    cases = {
        "avro-first": avro(AVRO_FIRST, depot="Kiel", grams=1200),
        "avro-evolved": avro(AVRO_EVOLVED, depot="Kiel", labels=["fragile"]),
        "avro-referring": avro(referring, depot="Kiel", scanner={"serial": 7}),
        "avro-incompatible": avro(AVRO_INCOMPATIBLE, depot=24103),
        "protobuf-evolved": protobuf(arrivals_pb2.Arrival, depot="Kiel", labels=["fragile"]),
        "protobuf-other": protobuf(arrivals_pb2.Departure, depot="Kiel"),
        "json-evolved": in_json(depot="Kiel", labels=["fragile"]),
        "json-incompatible": in_json(),
    }
    records = {}
    paths = ["/subjects/logistics.Scanner/versions/1"]
    for key, (topic, serializer, value_for) in cases.items():
        value = serializer(value_for(key), SerializationContext(topic, MessageField.VALUE))
        records[key] = {"topic": topic, "value": base64.b64encode(value).decode()}
        paths.append(f"/schemas/ids/{int.from_bytes(value[1:5], 'big')}")

    responses = {path: json.load(urllib.request.urlopen(url + path)) for path in paths}
    print(json.dumps({"records": records, "responses": responses}, indent=2))


def write(brokers, path):
    producer = Producer({"bootstrap.servers": brokers})
    with open(path) as file:
        for key, record in json.load(file)["records"].items():
            producer.produce(record["topic"], base64.b64decode(record["value"]), key)

    if producer.flush(60) > 0:
        sys.exit("some records were not written")


def read(url, brokers, count):
    registry = SchemaRegistryClient({"url": url})
    # This deserializer has no registry, because it would request a format that Apicurio does not have.
    protobuf = ProtobufDeserializer(arrivals_pb2.Arrival, NAMING)
    deserializers = {
        "arrivals.avro": AvroDeserializer(registry, conf=NAMING),
        "arrivals.json": JSONDeserializer(None, schema_registry_client=registry, conf=NAMING),
        "arrivals.protobuf": lambda data, ctx: {f.name: value for f, value in protobuf(data, ctx).ListFields()},
    }
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": "other-team", "auto.offset.reset": "earliest"})
    consumer.subscribe(list(deserializers))
    for _ in range(int(count) * len(deserializers)):
        record = consumer.poll(60)
        if record is None or record.error():
            sys.exit(f"a record is missing: {record and record.error()}")

        value = deserializers[record.topic()](record.value(), SerializationContext(record.topic(), MessageField.VALUE))
        print(record.topic(), value["parcel"], value["depot"])

    consumer.close()


{"encode": encode, "write": write, "read": read}[sys.argv[1]](*sys.argv[2:])
