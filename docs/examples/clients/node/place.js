// Places orders in the sample shop with KafkaJS, and prints the replies.
//
//   node place.js BROKER ORDER_ID...
import { randomUUID } from "node:crypto";
import kafkajs from "kafkajs";

const { Kafka, Partitioners, logLevel } = kafkajs;
const body = '{"customer":"ada","lines":[{"sku":"cd-1","quantity":1,"total":{"amount":"9.00","currency":"USD"}}]}';

const [broker, ...orders] = process.argv.slice(2);
if (orders.length === 0) {
  console.error("usage: node place.js BROKER ORDER_ID...");
  process.exit(2);
}

const kafka = new Kafka({ brokers: [broker], logLevel: logLevel.ERROR });
const producer = kafka.producer({
  createPartitioner: Partitioners.DefaultPartitioner, // not LegacyPartitioner
  idempotent: true,
  maxInFlightRequests: 1,
});
const messages = orders.map((order) => ({
  key: order,
  value: body,
  headers: { ce_type: "order.v1.PlaceOrder", ce_id: randomUUID() },
}));
await producer.connect();
await producer.send({ topic: "cqrsflow.order.commands", messages, acks: -1 });
await producer.disconnect();

const pending = new Set(messages.map((message) => message.headers.ce_id));
const consumer = kafka.consumer({ groupId: "example-kafkajs", readUncommitted: false, maxWaitTimeInMs: 500 });
await consumer.connect();
await consumer.subscribe({ topic: "dev.replies", fromBeginning: true });
await new Promise((resolve, reject) => {
  setTimeout(() => reject(new Error(`${pending.size} commands have no reply`)), 60_000).unref();
  const eachMessage = async ({ message }) => {
    const reply = JSON.parse(message.value);
    if (pending.delete(reply.commandId)) console.log(message.value.toString());
    if (pending.size === 0) resolve();
  };
  consumer.run({ eachMessage }).catch(reject);
}).finally(() => consumer.disconnect());
