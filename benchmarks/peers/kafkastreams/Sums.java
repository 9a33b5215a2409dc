import com.google.protobuf.CodedInputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.processor.PunctuationType;
import org.apache.kafka.streams.processor.api.Processor;
import org.apache.kafka.streams.processor.api.ProcessorContext;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/**
 * Sums up the payments in an events topic exactly once, and keeps the sums in PostgreSQL. See benchmarks/README.md.
 *
 * <p>The arguments are the brokers, a JDBC URL, the events topic, the prefix of the output topics, the length of a key,
 * the expected total, whether to sum before repartitioning, and then any settings as NAME=VALUE. The program reads the
 * topic twice. The first pass warms the JVM up, and the second creates the file "began" with its first record.
 */
public final class Sums {
  private static final AtomicBoolean mustMarkBegin = new AtomicBoolean();

  public static void main(String[] args) throws Exception {
    String brokers = args[0];
    int keyBytes = Integer.parseInt(args[4]);
    for (String table : List.of("warm_up", "sales")) {
      String output = args[3] + "-" + table;
      var settings = Pipeline.settings(output, brokers, List.of(args).subList(7, args.length));
      var topology = topology(args[2], output, keyBytes, Boolean.parseBoolean(args[6]));
      try (var streams = new KafkaStreams(topology, settings);
          Connection connection = DriverManager.getConnection(args[1])) {
        mustMarkBegin.set(table.equals("sales"));
        streams.start();
        copySums(brokers, output, connection, table, Long.parseLong(args[5]));
      }
    }
    Thread.currentThread().join(); // The benchmark kills the program.
  }

  private static Topology topology(String events, String output, int keyBytes, boolean presums) {
    var builder = new StreamsBuilder();
    KStream<String, Long> payments = builder.stream(events, Consumed.with(Serdes.ByteArray(), Serdes.ByteArray()))
        .map((card, spent) -> payment(spent, keyBytes));
    if (presums) {
      var store = Stores.inMemoryKeyValueStore("unsent");
      builder.addStateStore(Stores.keyValueStoreBuilder(store, Serdes.String(), Serdes.Long()).withCachingEnabled());
      payments = payments.process(PartialSums::new, "unsent");
    }
    payments.groupByKey(Grouped.with(Serdes.String(), Serdes.Long()))
        .reduce(Long::sum)
        .toStream()
        .to(output, Produced.with(Serdes.String(), Serdes.Long()));
    return builder.build();
  }

  /** Decodes a card.v1.Spent, in which both fields are set. */
  private static KeyValue<String, Long> payment(byte[] spent, int keyBytes) {
    try {
      if (mustMarkBegin.get() && mustMarkBegin.getAndSet(false)) {
        Files.createFile(Path.of("began"));
      }
      var fields = CodedInputStream.newInstance(spent);
      fields.readTag();
      long cents = fields.readInt32();
      fields.readTag();
      return KeyValue.pair(fields.readString().substring(0, keyBytes), cents);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Collects the sums of one partition, and forwards them periodically. The store makes that exactly-once. */
  private static final class PartialSums implements Processor<String, Long, String, Long> {
    private KeyValueStore<String, Long> unsent;

    @Override
    public void init(ProcessorContext<String, Long> context) {
      unsent = context.getStateStore("unsent");
      context.schedule(Duration.ofMillis(250), PunctuationType.WALL_CLOCK_TIME, now -> {
        try (var sums = unsent.all()) {
          sums.forEachRemaining(sum -> {
            context.forward(new Record<>(sum.key, sum.value, now));
            unsent.put(sum.key, null);
          });
        }
      });
    }

    @Override
    public void process(Record<String, Long> payment) {
      Long sum = unsent.get(payment.key());
      unsent.put(payment.key(), sum == null ? payment.value() : sum + payment.value());
    }
  }

  /** Upserts the committed sums, until they have reached the total. */
  private static void copySums(String brokers, String topic, Connection connection, String table, long total)
      throws SQLException {
    connection.createStatement().execute(
        "SET synchronous_commit = off; CREATE TABLE " + table + " (shop text PRIMARY KEY, cents bigint)");
    var upsert = connection.prepareStatement("INSERT INTO " + table
        + " SELECT * FROM unnest(?, ?) ON CONFLICT (shop) DO UPDATE SET cents = excluded.cents");
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", brokers,
        "group.id", topic + "-sink",
        "auto.offset.reset", "earliest",
        "isolation.level", "read_committed",
        "max.poll.records", "5000");
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new LongDeserializer())) {
      consumer.subscribe(List.of(topic));
      var all = new HashMap<String, Long>();
      while (total > 0) {
        var changed = new HashMap<String, Long>();
        for (var sum : consumer.poll(Duration.ofMillis(100))) {
          total -= sum.value() - all.getOrDefault(sum.key(), 0L);
          all.put(sum.key(), sum.value());
          changed.put(sum.key(), sum.value());
        }
        if (!changed.isEmpty()) {
          upsert.setArray(1, connection.createArrayOf("text", changed.keySet().toArray()));
          upsert.setArray(2, connection.createArrayOf("bigint", changed.values().toArray()));
          upsert.execute();
        }
      }
    }
  }
}
