package peer;

import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.Timestamp;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.TreeMap;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;

/**
 * The peer of `cqrsflow-bench pipeline`. {@link Orders} decides the commands, and two consumers with JDBC fill a history and a
 * list. Both consumers are idempotent. The list supports the same filters, sort orders and searches as that of cqrsflow.
 *
 * <p>The arguments are the brokers, a JDBC URL, the commands topic, and its number of partitions.
 */
public final class Projections {
  private static final String TABLES = """
      CREATE SCHEMA peer;
      CREATE TABLE peer.events (
        version bigint, recorded_at timestamptz, stream text COLLATE "C", command_id text COLLATE "C", type text, data bytea,
        PRIMARY KEY (stream, version));
      CREATE INDEX ON peer.events (command_id);
      CREATE TABLE peer.orders (
        version bigint, placed_at timestamptz, paid_at timestamptz, created_at timestamptz DEFAULT now(),
        updated_at timestamptz DEFAULT now(), id text COLLATE "C" PRIMARY KEY, customer text COLLATE "C", status text COLLATE "C",
        total numeric, state jsonb, words tsvector);
      CREATE INDEX ON peer.orders (updated_at);
      CREATE INDEX ON peer.orders USING gin (words)""";
  private static final List<String> SORT_KEYS = List.of("customer", "status", "total", "placed_at", "paid_at", "created_at");

  private static final String APPEND_EVENT = "INSERT INTO peer.events VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING";
  private static final String WRITE_ORDER = """
      INSERT INTO peer.orders AS stored (version, placed_at, paid_at, id, customer, status, total, state, words)
      VALUES (?, ?, ?, ?, ?, ?, ?, ?::jsonb, to_tsvector('simple', ?))
      ON CONFLICT (id) DO UPDATE SET (version, paid_at, updated_at, status, state) =
        (excluded.version, excluded.paid_at, now(), excluded.status, excluded.state)
      WHERE stored.version < excluded.version""";

  /** Adds the rows for some records to the batch of a statement. */
  private interface Rows {
    void add(PreparedStatement statement, ConsumerRecords<String, byte[]> records) throws Exception;
  }

  private final String brokers;
  private final String database;

  private Projections(String brokers, String database) {
    this.brokers = brokers;
    this.database = database + "&reWriteBatchedInserts=true";
  }

  public static void main(String[] args) throws Exception {
    new Projections(args[0], args[1]).run(args[2], Integer.parseInt(args[3]));
  }

  private void run(String commands, int partitions) throws Exception {
    String id = commands + "-peer"; // the benchmark removes all topics with its prefix
    List<String> outputs = List.of("events", "outcomes", "states");
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", brokers))) {
      for (String output : outputs) {
        admin.createTopics(List.of(new NewTopic(id + "-" + output, partitions, (short) 1))).all().get();
      }
    }

    createTables();
    new KafkaStreams(Orders.topology(commands, id, outputs, () -> {}), Orders.settings(brokers, id)).start();
    startConsumer(id + "-events", APPEND_EVENT, Projections::addEvents);
    startConsumer(id + "-states", WRITE_ORDER, Projections::addOrders);

    System.in.readAllBytes(); // ends if the benchmark is killed
    System.exit(0);
  }

  private void createTables() throws Exception {
    StringJoiner sql = new StringJoiner(";").add(TABLES);
    for (String key : SORT_KEYS) {
      sql.add("CREATE INDEX ON peer.orders (%s, id)".formatted(key));
    }
    try (Connection connection = DriverManager.getConnection(database)) {
      connection.createStatement().execute(sql.toString());
    }
  }

  private void startConsumer(String topic, String sql, Rows rows) {
    new Thread(() -> {
      try {
        consume(topic, sql, rows);
      } catch (Exception e) {
        e.printStackTrace();
        System.exit(1);
      }
    }).start();
  }

  private void consume(String topic, String sql, Rows rows) throws Exception {
    // The consumer commits the offsets of a poll during a later poll, when their rows have been committed.
    Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "group.id", topic, "isolation.level", "read_committed",
        "auto.offset.reset", "earliest", "max.poll.records", "12000");
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new ByteArrayDeserializer());
        Connection connection = DriverManager.getConnection(database);
        PreparedStatement statement = connection.prepareStatement(sql)) {
      connection.setAutoCommit(false);
      consumer.subscribe(List.of(topic));
      while (true) {
        rows.add(statement, consumer.poll(Duration.ofSeconds(1)));
        statement.executeBatch();
        connection.commit();
      }
    }
  }

  private static void addEvents(PreparedStatement statement, ConsumerRecords<String, byte[]> records) throws Exception {
    for (var event : records) {
      statement.setLong(1, Long.parseLong(header(event, "ce_streamversion")));
      statement.setTimestamp(2, new Timestamp(event.timestamp()));
      statement.setString(3, event.key());
      statement.setString(4, header(event, "ce_causationid"));
      statement.setString(5, header(event, "ce_type"));
      statement.setBytes(6, event.value());
      statement.addBatch();
    }
  }

  private static String header(ConsumerRecord<?, ?> record, String name) {
    return new String(record.headers().lastHeader(name).value(), StandardCharsets.UTF_8);
  }

  /** Writes only the last state of each order. */
  private static void addOrders(PreparedStatement statement, ConsumerRecords<String, byte[]> records) throws Exception {
    Map<String, byte[]> states = new TreeMap<>();
    records.forEach(record -> states.put(record.key(), record.value()));
    for (var entry : states.entrySet()) {
      OrderState state = OrderState.parseFrom(entry.getValue());
      OrderPlaced order = state.getPlaced();
      statement.setLong(1, state.getVersion());
      statement.setTimestamp(2, new Timestamp(order.getPlacedAt()));
      statement.setTimestamp(3, state.getPaidAt() == 0 ? null : new Timestamp(state.getPaidAt()));
      statement.setString(4, entry.getKey());
      statement.setString(5, order.getCustomer());
      statement.setString(6, status(state));
      statement.setBigDecimal(7, new BigDecimal(order.getTotal().getAmount()));
      statement.setString(8, json(state).toString());
      statement.setString(9, words(entry.getKey(), order));
      statement.addBatch();
    }
  }

  private static String status(OrderState state) {
    return state.getPaidAt() == 0 ? "placed" : "paid";
  }

  private static ObjectNode json(OrderState state) {
    OrderPlaced order = state.getPlaced();
    ObjectNode json = JsonNodeFactory.instance.objectNode().put("status", status(state)).put("customer", order.getCustomer());
    var lines = json.putArray("lines");
    for (Line line : order.getLinesList()) {
      ObjectNode item = lines.addObject().put("sku", line.getSku()).put("name", line.getName()).put("quantity", line.getQuantity());
      putTotal(item, line.getTotal());
    }
    putTotal(json, order.getTotal());
    json.put("placedAt", Instant.ofEpochMilli(order.getPlacedAt()).toString());
    if (state.getPaidAt() != 0) {
      json.put("paidAt", Instant.ofEpochMilli(state.getPaidAt()).toString());
    }
    return json;
  }

  private static void putTotal(ObjectNode parent, Money total) {
    parent.putObject("total").put("amount", total.getAmount()).put("currency", total.getCurrency());
  }

  private static String words(String id, OrderPlaced order) {
    StringJoiner words = new StringJoiner(" ").add(id).add(order.getCustomer()).add(order.getNotes());
    for (Line line : order.getLinesList()) {
      words.add(line.getName()).add(line.getSku());
    }
    return words.toString().replace('-', ' ');
  }
}
