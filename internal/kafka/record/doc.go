// Package record implements the record format: CloudEvents 1.0 in the binary mode of the Kafka binding, that is,
// headers around a body. Everything that reads or writes cqrsflow's topics uses it. By default, the body is only the
// message, because a registry's framing would break plain protobuf readers. cqrsflow never needs a registry to read its
// own log.
//
// Reading does not allocate for known headers, and interns the names of types. Writing uses an Encoder, which allocates
// headers and their bytes in large blocks (slabs) that live as long as a batch.
package record
