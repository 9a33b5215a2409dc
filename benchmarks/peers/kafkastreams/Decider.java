import java.nio.charset.StandardCharsets;
import java.time.Instant;
import org.apache.kafka.streams.processor.api.Processor;
import org.apache.kafka.streams.processor.api.ProcessorContext;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.KeyValueStore;

/** Decides PlaceOrder and PayOrder. An event contains the new state of its order, and the headers of its command. */
final class Decider implements Processor<String, byte[], String, byte[]> {
  private ProcessorContext<String, byte[]> context;
  private KeyValueStore<String, String> orders;
  /** The version that each accepted command has produced, by order and command ID. */
  private KeyValueStore<String, String> seen;

  @Override
  public void init(ProcessorContext<String, byte[]> context) {
    this.context = context;
    orders = context.getStateStore("orders");
    seen = context.getStateStore("seen");
  }

  @Override
  public void process(Record<String, byte[]> command) {
    String id = command.key() + "/" + header(command, "ce_id");
    if (seen.get(id) != null) {
      return;
    }

    String next = decide(command, orders.get(command.key()));
    if (next != null) {
      orders.put(command.key(), next);
      seen.put(id, next.substring(0, 1));
      forward(command, next, "events");
      forward(command, next, "states");
    }
    forward(command, next == null ? "rejected" : "accepted", "outcomes");
  }

  /** Returns the new state, or null if the command is rejected. The order is null if it does not exist. */
  private static String decide(Record<String, byte[]> command, String order) {
    String now = Instant.now().toString();
    if (header(command, "ce_type").endsWith("PlaceOrder")) {
      return order == null ? Order.place(command.value(), now) : null;
    }
    return order != null && Order.isUnpaid(order) ? Order.pay(order, now) : null;
  }

  private void forward(Record<String, byte[]> command, String value, String sink) {
    context.forward(command.withValue(value.getBytes(StandardCharsets.UTF_8)), sink);
  }

  private static String header(Record<?, ?> record, String name) {
    return Order.text(record.headers().lastHeader(name).value());
  }
}
