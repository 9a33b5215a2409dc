"""Generates pairs of a writer's and a reader's schema, with a record of Confluent's client for each pair.

    pairs.py SEED COUNT    prints COUNT pairs for Avro and COUNT pairs for protobuf, as lines of JSON

The output of "pairs.py 1 40" is the file consumers/connectors/registry/testdata/pairs.jsonl. To try other pairs, replace that
file, and run TestGeneratedPairsOfSchemas.

The reader's schema is the writer's schema after harmless changes. Half of the pairs also get one change after which the
reader must refuse the record. For the others, Python computes the value that the reader must get.
"""

import base64
import copy
import datetime
import decimal
import io
import itertools
import json
import random
import sys
import uuid

import fastavro
from confluent_kafka.schema_registry import SchemaRegistryClient, topic_subject_name_strategy
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

NAMING = {"subject.name.strategy": topic_subject_name_strategy}
CONTEXT = SerializationContext("pairs", MessageField.VALUE)
FRAMING_BYTES = 5
numbers = itertools.count(1)


def new_name(prefix):
    return f"{prefix}{next(numbers)}"


def new_registry():
    return SchemaRegistryClient.new_client({"url": "mock://pairs"})


def logical(kind, name, **attributes):
    return {"type": kind, "logicalType": name, **attributes}


MILLIS = logical("long", "timestamp-millis")
MICROS = logical("long", "timestamp-micros")
DATE = logical("int", "date")
PRICE = logical("bytes", "decimal", precision=18, scale=2)
UUID = logical("string", "uuid")
CONNECT_MICROS = {"type": "long", "connect.name": "io.debezium.time.MicroTimestamp"}
CONNECT_MILLIS = {"type": "long", "connect.name": "io.debezium.time.Timestamp"}
TIMES = [datetime.datetime(year, 12, 31, 23, 59, 59, tzinfo=datetime.timezone.utc) for year in (1500, 1969, 2026, 9999)]

# Each entry has a type, its values, the other types that can read it, and the types that must not read it.
AVRO_SCALARS = [
    ("boolean", [True, False], [], ["int"]),
    ("int", [0, -2**31, 2**31 - 1], ["long", "double"], ["float", DATE]),
    ("long", [7, -2**63, 2**53 + 1], [], ["int", "double", MILLIS]),
    ("float", [0.5, -2.0**100], ["double"], ["long"]),
    ("double", [0.1, 1e300], [], ["float"]),
    ("string", ["", "Köln"], [], ["long", PRICE]),
    ("bytes", [b"", b"\xff\x00"], [], [PRICE]),
    (MILLIS, TIMES, [], [MICROS, "long"]),
    (MICROS, TIMES, [], [MILLIS]),
    (DATE, [time.date() for time in TIMES], [], ["int", MILLIS]),
    (PRICE, [decimal.Decimal("-0.01"), decimal.Decimal("1234567890123456.78")], [], [{**PRICE, "scale": 3}, "bytes"]),
    (UUID, [uuid.UUID(int=2**127 + 5)], [], ["long"]),
    (CONNECT_MICROS, [1798761599000000], [], [CONNECT_MILLIS, "long", MILLIS]),
]


def avro_type(depth, is_harmful):
    """Returns a writer's type, a reader's type, and a value."""
    shape = random.choice(["record", "array", "map", "optional", "choice", "enum", "scalar"]) if depth else "scalar"
    if shape == "scalar":
        kind, values, harmless, harmful = random.choice(AVRO_SCALARS)
        return kind, random.choice(harmful if is_harmful else [kind, *harmless]), random.choice(values)

    if shape == "record":
        return avro_record(depth - 1, is_harmful)

    if shape == "enum":
        writer = {"type": "enum", "name": new_name("E"), "symbols": ["A", "B", "C"]}
        symbols = ["A", "C"] if is_harmful else random.sample(["A", "B", "C", "D"], 4)
        return writer, {**writer, "symbols": symbols}, random.choice(writer["symbols"])

    if shape == "choice":  # Both records have the same fields.
        writer, reader, value = avro_record(0, is_harmful)
        twin = new_name("R")
        readers = random.sample([reader, {**reader, "name": twin}], 2)
        return [writer, {**writer, "name": twin}], readers, (random.choice([writer["name"], twin]), value)

    writer, reader, value = avro_type(depth - 1, is_harmful)
    if shape == "array":
        return {"type": "array", "items": writer}, {"type": "array", "items": reader}, [value] * random.randrange(3)

    if shape == "map":  # With one key, the bytes do not depend on the order of keys.
        return {"type": "map", "values": writer}, {"type": "map", "values": reader}, {"key": value}

    if isinstance(reader, list):  # A union cannot contain a union.
        return writer, reader, value

    if random.random() < 0.5:
        return writer, ["null", reader], value

    return ["null", writer], [reader, "null"], random.choice([None, value])


def avro_record(depth, is_harmful):
    written, read, value = [], [], {}
    for position in range(random.randint(1, 3)):
        name = new_name("f")
        writer, reader, value[name] = avro_type(depth, is_harmful and position == 0)
        written.append({"name": name, "type": writer})
        change = random.choice(["keep", "rename", "drop"] if position else ["keep", "rename"])
        if change == "keep":
            read.append({"name": name, "type": reader})
        elif change == "rename":
            read.append({"name": new_name("f"), "aliases": [name], "type": reader})

    if random.random() < 0.3:
        read.append({"name": new_name("f"), "type": "long", "default": -1})

    random.shuffle(read)
    record = {"type": "record", "name": new_name("R")}
    return {**record, "fields": written}, {**record, "fields": read}, value


def avro_pair(is_harmful):
    writer, reader, value = avro_record(2, is_harmful)
    body = AvroSerializer(new_registry(), json.dumps(writer), conf=NAMING)(value, CONTEXT)[FRAMING_BYTES:]
    want = None
    if not is_harmful:
        resolved = fastavro.schemaless_reader(io.BytesIO(body), writer, reader, return_record_name=True,
                                              return_record_name_override=True)
        encoded = io.BytesIO()
        fastavro.schemaless_writer(encoded, reader, resolved)
        want = encoded.getvalue()

    if random.random() < 0.5:  # These flaws do not concern the reader.
        writer["namespace"] = "my-db.shop"
        writer["fields"][0]["default"] = [[1]]

    return "AVRO", json.dumps(writer), json.dumps(reader), body, want


Field = descriptor_pb2.FieldDescriptorProto

# The entries are like those of AVRO_SCALARS.
PROTOBUF_SCALARS = [
    (Field.TYPE_INT32, [-2**31, 7], [Field.TYPE_INT64], [Field.TYPE_UINT32, Field.TYPE_SINT32, Field.TYPE_BOOL]),
    (Field.TYPE_UINT32, [2**32 - 1], [Field.TYPE_UINT64], [Field.TYPE_INT32, Field.TYPE_FIXED32]),
    (Field.TYPE_SINT32, [-7], [Field.TYPE_SINT64], [Field.TYPE_INT64]),
    (Field.TYPE_INT64, [2**53 + 1], [], [Field.TYPE_INT32, Field.TYPE_DOUBLE]),
    (Field.TYPE_FLOAT, [0.5], [], [Field.TYPE_DOUBLE, Field.TYPE_FIXED32]),
    (Field.TYPE_STRING, ["ada", "bob"], [], [Field.TYPE_BYTES]),
]


def add_map(message, name, number, **value_type):
    entry = message.nested_type.add(name=name.capitalize() + "Entry")
    entry.options.map_entry = True
    entry.field.add(name="key", number=1, label=Field.LABEL_OPTIONAL, type=Field.TYPE_STRING)
    entry.field.add(name="value", number=2, label=Field.LABEL_OPTIONAL, **value_type)
    message.field.add(name=name, number=number, label=Field.LABEL_REPEATED, type=Field.TYPE_MESSAGE,
                      type_name=entry.name)


def protobuf_type(writer, reader, depth, is_harmful):
    """Returns the attributes of a writer's and a reader's field, and a value. It adds new types to the messages."""
    shape = random.choice(["scalar", "enum", "message"] if depth else ["scalar", "enum"])
    if shape == "scalar":
        kind, values, harmless, harmful = random.choice(PROTOBUF_SCALARS)
        read = random.choice(harmful if is_harmful else [kind, *harmless])
        return {"type": kind}, {"type": read}, random.choice(values)

    name = new_name("T")
    if shape == "message":
        messages = writer.nested_type.add(name=name), reader.nested_type.add(name=name)
        attributes = {"type": Field.TYPE_MESSAGE, "type_name": name}
        return attributes, attributes, protobuf_fields(*messages, depth - 1, is_harmful)

    none, credit, debit, other = (f"{name}_{word}" for word in ("NONE", "CREDIT", "DEBIT", "OTHER"))
    read = [none, debit, credit] if is_harmful else [none, credit, debit, other]
    for message, values in (writer, [none, credit, debit]), (reader, read):
        enum = message.enum_type.add(name=name)
        for number, value in enumerate(values):
            enum.value.add(name=value, number=number)

    attributes = {"type": Field.TYPE_ENUM, "type_name": name}
    return attributes, attributes, random.choice([credit, debit])


def protobuf_fields(writer, reader, depth, is_harmful):
    """Adds fields to both messages, and returns a value for them by their names."""
    is_swapped = is_harmful and random.random() < 0.3
    value = {"payer": "ada", "payee": "bob"}
    for message, names in (writer, ["payer", "payee"]), (reader, ["payee", "payer"] if is_swapped else list(value)):
        for number, name in enumerate(names, start=1):
            message.field.add(name=name, number=number, label=Field.LABEL_OPTIONAL, type=Field.TYPE_STRING)

    for number in range(3, random.randint(4, 5)):
        name = new_name("f")
        written, read, element = protobuf_type(writer, reader, depth, is_harmful and not is_swapped and number == 3)
        shape = random.choice(["single", "list", "map"])
        value[name] = {"single": element, "list": [element, element], "map": {"key": element}}[shape]
        is_dropped = number > 3 and random.random() < 0.5
        for message, attributes in [(writer, written)] if is_dropped else [(writer, written), (reader, read)]:
            if shape == "map":
                add_map(message, name, number, **attributes)
            else:
                label = Field.LABEL_REPEATED if shape == "list" else Field.LABEL_OPTIONAL
                message.field.add(name=name, number=number, label=label, **attributes)

    return value


def root_class(file):
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(file.SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("pairs.Outer.Root"))


def protobuf_pair(is_harmful):
    reader = descriptor_pb2.FileDescriptorProto(name="pairs.proto", package="pairs", syntax="proto3")
    writer = copy.deepcopy(reader)

    # Other messages and the entries of maps change the indexes of the writer's message.
    for _ in range(random.randrange(3)):
        writer.message_type.add(name=new_name("T"))

    outer = writer.message_type.add(name="Outer")
    for number in range(1, random.randint(1, 3)):
        add_map(outer, new_name("f"), number, type=Field.TYPE_STRING)

    for _ in range(random.randrange(2)):
        outer.nested_type.add(name=new_name("T"))

    roots = outer.nested_type.add(name="Root"), reader.message_type.add(name="Outer").nested_type.add(name="Root")
    value = protobuf_fields(*roots, 1, is_harmful)

    registry = new_registry()
    message = json_format.ParseDict(value, root_class(writer)())
    framed = ProtobufSerializer(type(message), registry, NAMING)(message, CONTEXT)
    registered = registry.get_schema(int.from_bytes(framed[1:FRAMING_BYTES], "big")).schema_str

    # JSON transfers the value by the names of fields and enum values, whatever their numbers.
    want = None
    if not is_harmful:
        want = json_format.ParseDict(value, root_class(reader)(), ignore_unknown_fields=True).SerializeToString()

    reader_json = json.dumps(json_format.MessageToDict(reader), separators=(",", ":"))
    return "PROTOBUF", registered, reader_json, framed[FRAMING_BYTES:], want


def main(seed, count):
    random.seed(seed)
    for generate, number in itertools.product([avro_pair, protobuf_pair], range(count)):
        kind, writer, reader, body, want = generate(is_harmful=number % 2 == 1)
        pair = {"name": f"{kind}-{number}", "type": kind, "writer": writer, "reader": reader}
        pair["body"] = base64.b64encode(body).decode()
        pair["want"] = None if want is None else base64.b64encode(want).decode()
        print(json.dumps(pair))


main(int(sys.argv[1]), int(sys.argv[2]))
