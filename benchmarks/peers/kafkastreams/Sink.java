import java.sql.Connection;
import java.sql.DriverManager;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Writes the committed records of a topic to PostgreSQL, at least once. An error ends the process. */
record Sink(String brokers, String jdbcUrl, String topic, Writer writer) implements Runnable {
  /** Writes one batch of records. */
  interface Writer {
    void write(Connection connection, ConsumerRecords<String, byte[]> records) throws Exception;
  }

  @Override
  public void run() {
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", brokers,
        "group.id", topic,
        "group.instance.id", "sink",
        "auto.offset.reset", "earliest",
        "isolation.level", "read_committed",
        "max.poll.records", "5000",
        "enable.auto.commit", "false");
    try (Connection connection = DriverManager.getConnection(jdbcUrl);
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new ByteArrayDeserializer())) {
      // Commits do not wait for the disk, because the rows can be rebuilt from the topics.
      connection.createStatement().execute("SET synchronous_commit = off");
      consumer.subscribe(List.of(topic));
      while (true) {
        var records = consumer.poll(Duration.ofMillis(200));
        if (!records.isEmpty()) {
          writer.write(connection, records);
          consumer.commitAsync();
        }
      }
    } catch (Exception e) {
      e.printStackTrace();
      System.exit(1);
    }
  }
}
