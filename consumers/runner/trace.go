package runner

import (
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/cqrsflow/cqrsflow/internal/telemetry/tracing"
)

// addSpans adds a span to the trace of each event and outcome that was just stored, including retries. The span
// covers the time that the sink took for the batch.
func (w *worker) addSpans(b *Batch, began time.Time) {
	cfg := &w.runner.cfg
	if cfg.Tracer == nil {
		return
	}

	batchAttributes := []attribute.KeyValue{
		attribute.String("cqrsflow.projection", cfg.Name),
		attribute.Int("cqrsflow.projection.version", cfg.Version),
		attribute.Int("messaging.batch.message_count", len(b.Events)+len(b.Outcomes)),
	}
	addSpan := func(parent string, offset int64, attributes ...attribute.KeyValue) {
		// No trace is started for a record without one, because a trace that begins at a projection would be useless.
		if parent == "" || !tracing.Wanted(cfg.Tracer, parent) {
			return
		}

		attributes = append(attributes, batchAttributes...)
		span := tracing.Process(b.Partition.Topic, b.Partition.Number, offset, cfg.group(), began, attributes...)
		tracing.Start(cfg.Tracer, parent, span).End()
	}

	for i := range b.Events {
		e := &b.Events[i]
		addSpan(e.TraceParent, e.Offset, attribute.String("cqrsflow.event", e.Type))
	}

	for i := range b.Outcomes {
		addSpan(b.Outcomes[i].TraceParent, b.Outcomes[i].Offset)
	}
}
