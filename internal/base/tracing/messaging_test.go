package tracing

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
)

// OpenTelemetry's generated package is the reference for the names and the types of the attributes.
func TestSpansFollowTheMessagingConventions(t *testing.T) {
	common := []attribute.KeyValue{
		semconv.MessagingSystemKafka,
		semconv.MessagingDestinationName("orders"),
		semconv.MessagingDestinationPartitionID("3"),
	}

	t.Run("send", func(t *testing.T) {
		want := append(common, semconv.MessagingOperationName("send"), semconv.MessagingOperationTypeSend)
		assert.ElementsMatch(t, want, Send("orders", 3).Attributes)
	})

	t.Run("process", func(t *testing.T) {
		want := append(common, semconv.MessagingOperationName("process"), semconv.MessagingOperationTypeProcess,
			semconv.MessagingKafkaOffset(7), semconv.MessagingConsumerGroupName("shop"))
		assert.ElementsMatch(t, want, Process("orders", 3, 7, "shop", time.Time{}).Attributes)
	})

	t.Run("a failure has a type", func(t *testing.T) {
		seen := tracetest.NewSpanRecorder()
		tracer := sdk.NewTracerProvider(sdk.WithSpanProcessor(seen)).Tracer("test")

		span := Start(tracer, sampled, Send("orders", 3))
		span.Fail("NOT_ENOUGH_REPLICAS", "too few replicas are in sync")
		span.End()

		assert.Contains(t, seen.Ended()[0].Attributes(), semconv.ErrorTypeKey.String("NOT_ENOUGH_REPLICAS"))
	})
}
