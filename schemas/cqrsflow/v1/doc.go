// Package cqrsflowv1 contains the protobuf types that cqrsflow defines: the options that applications set in their
// schemas, and the records that cqrsflow writes to Kafka besides the applications' events.
package cqrsflowv1
