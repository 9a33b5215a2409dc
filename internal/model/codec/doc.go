// Package codec encodes, decodes and validates the protobuf messages of commands, events and states.
//
// [Marshal] writes the binary format that the log contains, and [JSON] writes the format that clients receive.
// [Unmarshal] reads both formats. [Validate] checks a command against the protovalidate rules in its schema. A message
// type is identified by its wire name, such as "order.v1.PlaceOrder" (see [Name]). All functions are safe for
// concurrent use.
package codec
