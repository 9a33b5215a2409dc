// Package schemas defines the wire format: the protobuf messages of commands, events and states (in the packages below
// it), their encoding, and the rules that commands must satisfy.
//
// The packages <aggregate>/v<n> are generated from the .proto files ("make generate"). Everything here is safe for
// concurrent use.
package schemas
