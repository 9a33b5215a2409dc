import com.google.protobuf.CodedInputStream;
import com.google.protobuf.WireFormat;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;

/**
 * An order is stored and published as its fields, separated by tabs, which is cheaper than protobuf or JSON. It has
 * one line. The constants are the positions of the fields.
 */
final class Order {
  static final int VERSION = 0;
  static final int CUSTOMER = 1;
  static final int STATUS = 2;
  static final int TOTAL = 3;
  static final int PLACED_AT = 4;
  static final int PAID_AT = 5;
  static final int SKU = 6;
  static final int NAME = 7;
  static final int QUANTITY = 8;

  /** Returns the order that results from a message order.v1.PlaceOrder. The numbers are its protobuf fields. */
  static String place(byte[] command, String now) {
    Map<Integer, Object> order = decode(command);
    Map<Integer, Object> line = decode((byte[]) order.get(2));
    Map<Integer, Object> price = decode((byte[]) line.get(4));
    Long quantity = (Long) line.get(3);
    BigDecimal total = new BigDecimal(text(price.get(1))).multiply(BigDecimal.valueOf(quantity));
    return String.join(
        "\t", "1", text(order.get(1)), "PLACED", total.toString(), now, "",
        text(line.get(1)), text(line.get(2)), quantity.toString());
  }

  static boolean isUnpaid(String order) {
    return order.contains("\tPLACED\t");
  }

  static String pay(String order, String now) {
    String[] fields = fields(order);
    fields[VERSION] = "2";
    fields[STATUS] = "PAID";
    fields[PAID_AT] = now;
    return String.join("\t", fields);
  }

  static String[] fields(String order) {
    return order.split("\t");
  }

  static String text(Object bytes) {
    return new String((byte[]) bytes, StandardCharsets.UTF_8);
  }

  /** Returns the fields of a protobuf message by their numbers, each as a byte[] or a Long. */
  private static Map<Integer, Object> decode(byte[] message) {
    try {
      Map<Integer, Object> fields = new HashMap<>();
      CodedInputStream input = CodedInputStream.newInstance(message);
      for (int tag = input.readTag(); tag != 0; tag = input.readTag()) {
        boolean isBytes = WireFormat.getTagWireType(tag) == WireFormat.WIRETYPE_LENGTH_DELIMITED;
        fields.put(WireFormat.getTagFieldNumber(tag), isBytes ? input.readByteArray() : (Object) input.readInt64());
      }
      return fields;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
