package tracing

import (
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
)

// Send describes the span for a record that is sent to a topic. The attributes follow OpenTelemetry's conventions for
// messaging.
func Send(topic string, partition int32, extraAttributes ...attribute.KeyValue) SpanConfig {
	return SpanConfig{
		Name: "send " + topic,
		Kind: trace.SpanKindProducer,
		Attributes: append([]attribute.KeyValue{
			attribute.String("messaging.system", "kafka"),
			attribute.String("messaging.operation.type", "send"),
			attribute.String("messaging.destination.name", topic),
			attribute.Int("messaging.destination.partition.id", int(partition)),
		}, extraAttributes...),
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
	return SpanConfig{
		Name: "process " + topic,
		Kind: trace.SpanKindConsumer,
		At:   startTime,
		Attributes: append([]attribute.KeyValue{
			attribute.String("messaging.system", "kafka"),
			attribute.String("messaging.operation.type", "process"),
			attribute.String("messaging.destination.name", topic),
			attribute.Int("messaging.destination.partition.id", int(partition)),
			attribute.Int64("messaging.kafka.offset", offset),
			attribute.String("messaging.consumer.group.name", group),
		}, extraAttributes...),
	}
}
