import java.io.IOException;
import java.io.StringReader;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Instant;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.postgresql.PGConnection;

/** Writes a batch of records to a table, in one statement. */
final class Tables {
  private static final String UNIQUE_VIOLATION = "23505";
  private static final int ORDER_PARAMETERS = 9;
  private static final String UPSERT_ORDERS = """
      INSERT INTO peer.orders
      SELECT id, version::bigint, customer, status, total::numeric, placed::timestamptz, paid::timestamptz,
        now(), now(), state::jsonb, words::tsvector
      FROM unnest(?, ?, ?, ?, ?, ?, ?, ?, ?) t(id, version, customer, status, total, placed, paid, state, words)
      ON CONFLICT (id) DO UPDATE SET version = excluded.version, status = excluded.status,
        paid_at = excluded.paid_at, updated_at = now(), state = excluded.state""";

  /** Writes a row for each event, with COPY. */
  static void writeEvents(Connection connection, ConsumerRecords<String, byte[]> records)
      throws SQLException, IOException {
    StringBuilder rows = new StringBuilder();
    for (var record : records) {
      rows.append(record.key())
          .append('\t').append((char) record.value()[0])
          .append("\torder.v1.Event\t").append(Instant.ofEpochMilli(record.timestamp()))
          .append("\t\\\\x").append(HexFormat.of().formatHex(record.value()))
          .append('\t').append(Order.text(record.headers().lastHeader("ce_id").value()))
          .append('\n');
    }

    var copy = connection.unwrap(PGConnection.class).getCopyAPI();
    try {
      copy.copyIn("COPY peer.events FROM STDIN", new StringReader(rows.toString()));
    } catch (SQLException e) {
      if (!UNIQUE_VIOLATION.equals(e.getSQLState())) {
        throw e;
      }

      // After a restart, the first batches can contain rows that exist.
      connection.createStatement().execute("CREATE TEMP TABLE again (LIKE peer.events)");
      copy.copyIn("COPY again FROM STDIN", new StringReader(rows.toString()));
      connection.createStatement()
          .execute("INSERT INTO peer.events SELECT * FROM again ON CONFLICT DO NOTHING; DROP TABLE again");
    }
  }

  /** Writes the row of each order once, from its last record in the batch. */
  static void writeOrders(Connection connection, ConsumerRecords<String, byte[]> records) throws SQLException {
    Map<String, String[]> orders = new LinkedHashMap<>();
    for (var record : records) {
      orders.put(record.key(), Order.fields(Order.text(record.value())));
    }

    String[][] columns = new String[ORDER_PARAMETERS][orders.size()];
    int position = 0;
    for (var order : orders.entrySet()) {
      String[] row = row(order.getKey(), order.getValue());
      for (int column = 0; column < ORDER_PARAMETERS; column++) {
        columns[column][position] = row[column];
      }
      position++;
    }

    try (var statement = connection.prepareStatement(UPSERT_ORDERS)) {
      for (int column = 0; column < ORDER_PARAMETERS; column++) {
        statement.setArray(column + 1, connection.createArrayOf("text", columns[column]));
      }
      statement.execute();
    }
  }

  private static String[] row(String id, String[] order) {
    String paidAt = order[Order.PAID_AT].isEmpty() ? null : order[Order.PAID_AT];
    String text = id + " " + order[Order.CUSTOMER] + " " + order[Order.SKU] + " " + order[Order.NAME];
    String words = text.toLowerCase().replace('-', ' ');
    return new String[] {
      id, order[Order.VERSION], order[Order.CUSTOMER], order[Order.STATUS], order[Order.TOTAL],
      order[Order.PLACED_AT], paidAt, json(order), words,
    };
  }

  private static String json(String[] order) {
    String total = "{\"amount\":\"" + order[Order.TOTAL] + "\",\"currency\":\"USD\"}";
    return "{\"status\":\"ORDER_STATUS_" + order[Order.STATUS]
        + "\",\"customer\":\"" + order[Order.CUSTOMER]
        + "\",\"lines\":[{\"sku\":\"" + order[Order.SKU]
        + "\",\"name\":\"" + order[Order.NAME]
        + "\",\"quantity\":" + order[Order.QUANTITY]
        + ",\"total\":" + total
        + "}],\"total\":" + total
        + ",\"placedAt\":\"" + order[Order.PLACED_AT]
        + "\",\"paidAt\":\"" + order[Order.PAID_AT] + "\"}";
  }
}
