import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonParser;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Places orders in the sample shop with Kafka's Java client, and prints the replies. */
public class Place {
  private static final String BODY = """
      {"customer":"ada","lines":[{"sku":"cd-1","quantity":1,"total":{"amount":"9.00","currency":"USD"}}]}""";

  public static void main(String[] args) throws Exception {
    if (args.length < 2) {
      System.err.println("usage: Place BROKER ORDER_ID...");
      System.exit(2);
    }

    place(args[0], List.of(args).subList(1, args.length));
  }

  static void place(String broker, List<String> orders) throws Exception {
    var pending = new HashSet<String>();
    // murmur2, acks=all and idempotence are the defaults.
    Map<String, Object> producing = Map.of("bootstrap.servers", broker);
    try (var producer = new KafkaProducer<>(producing, new StringSerializer(), new StringSerializer())) {
      var deliveries = new ArrayList<Future<?>>();
      for (String order : orders) {
        String id = UUID.randomUUID().toString();
        pending.add(id);
        var command = new ProducerRecord<>("cqrsflow.order.commands", order, BODY);
        command.headers().add("ce_type", "order.v1.PlaceOrder".getBytes(UTF_8));
        command.headers().add("ce_id", id.getBytes(UTF_8));
        deliveries.add(producer.send(command));
      }
      for (var delivery : deliveries) {
        delivery.get();
      }
    }

    Map<String, Object> consuming = Map.of(
        "bootstrap.servers", broker,
        "group.id", "example-java",
        "auto.offset.reset", "earliest",
        "isolation.level", "read_committed");
    try (var consumer = new KafkaConsumer<>(consuming, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of("dev.replies"));
      Instant deadline = Instant.now().plusSeconds(60);
      while (!pending.isEmpty()) {
        if (Instant.now().isAfter(deadline)) {
          throw new TimeoutException(pending.size() + " commands have no reply");
        }
        for (var record : consumer.poll(Duration.ofSeconds(1))) {
          var reply = JsonParser.parseString(record.value()).getAsJsonObject();
          if (pending.remove(reply.get("commandId").getAsString())) {
            System.out.println(record.value());
          }
        }
      }
    }
  }
}
