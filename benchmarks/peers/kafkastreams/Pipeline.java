import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.state.Stores;

/**
 * The pipeline on Kafka Streams. It decides the commands exactly once, and deduplicates them by their IDs. Two
 * consumers write the events and the orders to PostgreSQL in batches. See benchmarks/README.md.
 *
 * <p>The arguments are the brokers, a JDBC URL, the prefix of the topics, and then any settings of Kafka Streams as
 * NAME=VALUE. The topics and the tables must exist. The program runs until it is killed.
 */
public final class Pipeline {
  public static void main(String[] args) {
    String brokers = args[0];
    String jdbcUrl = args[1];
    String prefix = args[2];

    Properties settings = settings(prefix, brokers, List.of(args).subList(3, args.length));
    // A static member gets its partitions back as soon as it has restarted.
    settings.put("group.instance.id", "decide");

    new KafkaStreams(topology(prefix), settings).start();
    new Thread(new Sink(brokers, jdbcUrl, prefix + "-events", Tables::writeEvents)).start();
    new Sink(brokers, jdbcUrl, prefix + "-states", Tables::writeOrders).run();
  }

  /** Returns the settings of an application. Each of the further ones has the form NAME=VALUE. */
  static Properties settings(String id, String brokers, List<String> further) {
    Properties settings = new Properties();
    settings.put("application.id", id);
    settings.put("bootstrap.servers", brokers);
    settings.put("processing.guarantee", "exactly_once_v2");
    settings.put("num.stream.threads", "2");
    settings.put("statestore.cache.max.bytes", "134217728");
    settings.put("consumer.max.poll.records", "5000");
    settings.put("producer.batch.size", "262144");
    settings.put("producer.compression.type", "lz4");
    for (String setting : further) {
      String[] nameAndValue = setting.split("=", 2);
      settings.put(nameAndValue[0], nameAndValue[1]);
    }
    return settings;
  }

  private static Topology topology(String prefix) {
    Topology topology = new Topology();
    topology.addSource("commands", new StringDeserializer(), new ByteArrayDeserializer(), prefix + "-commands");
    topology.addProcessor("decide", Decider::new, "commands");
    for (String name : List.of("orders", "seen")) {
      var store = Stores.keyValueStoreBuilder(Stores.persistentKeyValueStore(name), Serdes.String(), Serdes.String());
      topology.addStateStore(store.withCachingEnabled(), "decide");
    }
    for (String name : List.of("events", "outcomes", "states")) {
      topology.addSink(name, prefix + "-" + name, new StringSerializer(), new ByteArraySerializer(), "decide");
    }
    return topology;
  }
}
