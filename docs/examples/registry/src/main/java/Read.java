import io.apicurio.registry.serde.protobuf.ProtobufKafkaDeserializer;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import order.v1.Events.OrderPaid;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Prints the sample shop's orders as they were paid, with Apicurio's deserializer for protobuf. The arguments are a broker
 * and the URL of the registry (its own API, such as http://registry:8080/apis/registry/v2).
 *
 * <p>The deserializer needs a class. With DynamicMessage, it expects the type's name in a format of its own.
 */
public final class Read {
  static final String TOPIC = "cqrsflow.order.events";

  public static void main(String[] args) throws Exception {
    var paid = new ProtobufKafkaDeserializer<OrderPaid>();
    paid.configure(Map.of(
        "apicurio.registry.url", args[1],
        // The ID has four bytes, as Confluent's clients write it, and is that of the content.
        "apicurio.registry.id-handler", "io.apicurio.registry.serde.Legacy4ByteIdHandler",
        "apicurio.registry.use-id", "contentId",
        "apicurio.registry.deserializer.value.return-class", OrderPaid.class.getName()), false);

    var config = Map.<String, Object>of("bootstrap.servers", args[0], "isolation.level", "read_committed");
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new ByteArrayDeserializer())) {
      List<TopicPartition> partitions = consumer.partitionsFor(TOPIC).stream().map(p -> new TopicPartition(TOPIC, p.partition())).toList();
      consumer.assign(partitions);
      consumer.seekToBeginning(partitions);
      var ends = consumer.endOffsets(partitions);
      while (partitions.stream().anyMatch(p -> consumer.position(p) < ends.get(p))) {
        for (var record : consumer.poll(Duration.ofSeconds(1))) {
          var type = new String(record.headers().lastHeader("ce_type").value());
          if (type.equals("order.v1.OrderPaid")) { // a topic has several types
            var framed = new String(record.headers().lastHeader("content-type").value()).endsWith("framing=confluent");
            OrderPaid event = framed ? paid.deserialize(TOPIC, record.headers(), record.value())
                : OrderPaid.parseFrom(record.value()); // without an ID in the value
            var id = new String(record.headers().lastHeader("ce_id").value());
            System.out.println(id + " " + event.getCustomer() + " " + event.getTotal().getAmount() + " " + event.getTotal().getCurrency());
          }
        }
      }
    }
  }
}
