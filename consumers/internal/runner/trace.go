package runner

import (
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/cqrsflow/cqrsflow/internal/base/tracing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// addSpans adds a span to the trace of each event and outcome that was just stored, including retries. The span
// covers the time that the sink took for the batch.
func (w *worker) addSpans(batch *readmodel.Batch, began time.Time) {
	cfg := &w.runner.cfg
	if cfg.Tracer == nil {
		return
	}

	batchAttributes := []attribute.KeyValue{
		attribute.String("cqrsflow.consumer", cfg.Name),
		attribute.Int("cqrsflow.consumer.version", cfg.Version),
		// The conventions reserve messaging.batch.message_count for a span of a whole batch.
		attribute.Int("cqrsflow.batch.size", len(batch.Events)+len(batch.Outcomes)),
	}
	addSpan := func(parent string, offset int64, attributes ...attribute.KeyValue) {
		// A record without a trace gets no span, because a trace that begins at a projection would be useless.
		if parent == "" || !tracing.Wanted(cfg.Tracer, parent) {
			return
		}

		attributes = append(attributes, batchAttributes...)
		span := tracing.Process(batch.Partition.Topic, batch.Partition.Number, offset, cfg.group(), began,
			attributes...)
		tracing.Start(cfg.Tracer, parent, span).End()
	}

	for i := range batch.Events {
		e := &batch.Events[i]
		addSpan(e.TraceParent, e.Offset, attribute.String("cqrsflow.event", e.Type))
	}

	for i := range batch.Outcomes {
		addSpan(batch.Outcomes[i].TraceParent, batch.Outcomes[i].Offset)
	}
}
