package runner

import (
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/cqrsflow/cqrsflow/internal/telemetry/tracing"
)

// addSpans adds a span to the trace of each event and outcome that was just stored, retried ones included. The span
// covers the time that the sink took for the batch.
func (w *worker) addSpans(b *Batch, since time.Time) {
	cfg := &w.runner.cfg
	if cfg.Tracer == nil {
		return
	}

	about := []attribute.KeyValue{
		attribute.String("cqrsflow.projection", cfg.Name),
		attribute.Int("cqrsflow.projection.version", cfg.Version),
		attribute.Int("messaging.batch.message_count", len(b.Events)+len(b.Outcomes)),
	}
	span := func(parent string, offset int64, more ...attribute.KeyValue) {
		// A record without a trace gets none, because a trace that begins at a projection would be useless.
		if parent != "" && tracing.Wanted(cfg.Tracer, parent) {
			tracing.Start(cfg.Tracer, parent,
				tracing.Process(b.Partition.Topic, b.Partition.Number, offset, cfg.group(), since,
					append(more, about...)...)).End()
		}
	}
	for i := range b.Events {
		e := &b.Events[i]
		span(e.TraceParent, e.Offset, attribute.String("cqrsflow.event", e.Type))
	}

	for i := range b.Outcomes {
		span(b.Outcomes[i].TraceParent, b.Outcomes[i].Offset)
	}
}
