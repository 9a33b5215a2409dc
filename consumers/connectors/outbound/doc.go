// Package outbound publishes chosen events to a Kafka topic that other teams read
// (https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/external-topics.md#publish-an-event).
//
// A [Spec] has one function for each event type. [On] turns an event into a CloudEvent, [Registered] into a record
// with the ID of its schema in a registry, [Tombstone] into a record without a value, and [Raw] into records of any
// format. Add the Spec to the application with [Part].
//
// Consumers that read with the isolation level read_committed receive each record exactly once. The records that the
// events of one stream cause for one key are in the order of these events. A record contains only the data that the
// function returns, and the headers of https://github.com/cqrsflow/cqrsflow/blob/main/docs/format/outbound.md.
//
// The functions must be pure, because they may be called more than once for the same event. If a function fails, panics
// or does not return, or if the topic rejects its record, the event goes to the dead-letter queue
// (`cqrsflow jobs`). The later events of its stream wait behind it, and all other streams continue.
//
// Outbound topics run in the role "react". Only `cqrsflow dev` and package cqrsflowtest create the topic. While the
// topic is missing or may not be written, its events wait, and the rest of the application works.
//
// The topic rejects a record that is too large, has no key in a compacted topic, or has a timestamp out of range. When
// the topic gets more partitions, they are used within seconds. As with any producer, a key can then move, and Kafka
// does not order its records across the two partitions.
package outbound
