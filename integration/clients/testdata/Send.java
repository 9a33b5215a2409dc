import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Sends each line KEY|BODY of a file as a record. The arguments are the file, and the headers as NAME=value. All
 * settings are system properties.
 */
public class Send {
  public static void main(String[] args) throws Exception {
    List<String> lines = Files.readAllLines(Path.of(args[0]));
    List<Header> headers = Arrays.stream(args).skip(1).map(Send::parseHeader).toList();
    String transaction = System.getProperty("transaction");

    var settings = new HashMap<String, Object>(Map.of(
        "bootstrap.servers", System.getProperty("brokers"),
        "compression.type", System.getProperty("codec"),
        "linger.ms", System.getProperty("lingerMillis"),
        "batch.size", System.getProperty("batchBytes"),
        "max.request.size", System.getProperty("batchBytes")));
    if (!transaction.isEmpty()) {
      settings.put("transactional.id", System.getProperty("transactionalId"));
    }

    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      if (!transaction.isEmpty()) {
        producer.initTransactions();
        producer.beginTransaction();
      }

      int batchSize = Integer.getInteger("batchSize");
      for (int first = 0; first < lines.size(); first += batchSize) {
        sendBatch(producer, lines.subList(first, first + batchSize), headers);
      }

      switch (transaction) {
        case "commit" -> producer.commitTransaction();
        case "abort" -> producer.abortTransaction();
        default -> {}
      }
    }
  }

  private static void sendBatch(KafkaProducer<String, String> producer, List<String> lines, List<Header> headers)
      throws Exception {
    String topic = System.getProperty("topic");
    var deliveries = new ArrayList<Future<?>>();
    for (String line : lines) {
      String[] keyAndBody = line.split("\\|", 2);
      deliveries.add(producer.send(new ProducerRecord<>(topic, null, keyAndBody[0], keyAndBody[1], headers)));
    }

    producer.flush();
    for (var delivery : deliveries) {
      delivery.get();
    }
  }

  private static Header parseHeader(String text) {
    String[] nameAndValue = text.split("=", 2);
    return new RecordHeader(nameAndValue[0], nameAndValue[1].getBytes(UTF_8));
  }
}
