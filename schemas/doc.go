// Package schemas encodes, decodes and validates the protobuf messages of commands, events and states.
//
// [Marshal] writes the binary format that the log contains, and [JSON] writes the format that clients receive.
// [Unmarshal] reads both formats. [Validate] checks a command against the protovalidate rules in its schema. A message
// type is identified by its wire name, such as "order.v1.PlaceOrder" (see [Name]). All functions are safe for
// concurrent use.
//
// # Generated packages
//
// The packages below schemas/cqrsflow are generated from .proto files by "make generate". Exactly these packages are
// part of the supported API:
//
//   - cqrsflow/v1: outcome and snapshot records
//   - cqrsflow/type/v1: Money, for use in your schemas
//   - cqrsflow/user/v1: user events
//   - cqrsflow/experiment/v1: commands and events of experiments
//
// The packages below cqrsflow/accounts are private to the accounts feature, and cqrsflow/bench/v1 and
// cqrsflow/sample/v1 are test fixtures. They can change in any release.
package schemas
