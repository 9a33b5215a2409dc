package processor

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/internal/base/tracing"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// traces contains the spans of a transaction's commands. Each span lasts from the decision to the commit.
type traces struct {
	tracer trace.Tracer
	group  string         // the consumer group
	open   []tracing.Span // the spans that have not ended yet
}

// begin begins a command's span, which becomes the parent of its events and outcome.
func (t *traces) begin(cmd *wire.Command, part *partition, rec *kgo.Record) tracing.Span {
	if !tracing.Wanted(t.tracer, cmd.TraceParent) {
		return tracing.Span{}
	}

	span := tracing.Start(t.tracer, cmd.TraceParent,
		tracing.Process(rec.Topic, rec.Partition, rec.Offset, t.group, time.Time{},
			attribute.String("cqrsflow.aggregate", part.typ.Name), attribute.String("cqrsflow.command", cmd.Type),
			attribute.String("messaging.message.id", cmd.ID)))
	cmd.TraceParent = span.Parent()
	t.open = append(t.open, span)
	return span
}

// end ends all spans.
func (t *traces) end(committed bool) {
	for _, span := range t.open {
		if !committed {
			span.Fail("not_committed", "the transaction was not committed; the command will be decided again")
		}

		span.End()
	}

	clear(t.open)
	t.open = t.open[:0]
}
