package tracing

import (
	"slices"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
)

// Send describes the span for a record that is sent to a topic.
func Send(topic string, partition int32, extraAttributes ...attribute.KeyValue) SpanConfig {
	return SpanConfig{
		Name:       "send " + topic,
		Kind:       trace.SpanKindProducer,
		Attributes: append(messagingAttributes("send", topic, partition), extraAttributes...),
	}
}

// Process describes the span for a record that a member of a consumer group processes. startTime is when the processing
// began.
func Process(
	topic string,
	partition int32,
	offset int64,
	group string,
	startTime time.Time,
	extraAttributes ...attribute.KeyValue,
) SpanConfig {
	consumerAttributes := []attribute.KeyValue{
		attribute.Int64("messaging.kafka.offset", offset),
		attribute.String("messaging.consumer.group.name", group),
	}
	commonAttributes := messagingAttributes("process", topic, partition)
	return SpanConfig{
		Name:       "process " + topic,
		Kind:       trace.SpanKindConsumer,
		At:         startTime,
		Attributes: slices.Concat(commonAttributes, consumerAttributes, extraAttributes),
	}
}

// messagingAttributes returns the attributes that every span of a record has, with the names and types of
// OpenTelemetry's conventions (https://opentelemetry.io/docs/specs/semconv/messaging/kafka/).
func messagingAttributes(operation, topic string, partition int32) []attribute.KeyValue {
	return []attribute.KeyValue{
		attribute.String("messaging.system", "kafka"),
		attribute.String("messaging.operation.name", operation),
		attribute.String("messaging.operation.type", operation),
		attribute.String("messaging.destination.name", topic),
		attribute.String("messaging.destination.partition.id", strconv.Itoa(int(partition))),
	}
}
