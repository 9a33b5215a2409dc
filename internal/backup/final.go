package backup

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// TakeFinal is [Take] for the last increment before a migration. It fails with event.ErrConfig if a role is running.
// Otherwise it first closes the commands topics (topology.Topology.CloseCommands), which then also stay closed after an
// error. The increment has a warning if Kafka has acknowledged commands that are not decided.
func TakeFinal(ctx context.Context, s System, dir string, withoutLogs ...string) (Increment, error) {
	return take(ctx, s, dir, withoutLogs, true)
}

// closeCommands closes the commands topics if the increment is final.
func (t *incrementWriter) closeCommands(ctx context.Context) error {
	if !t.IsFinal {
		return nil
	}

	return t.topology.CloseCommands(ctx)
}

// warnOfUndecidedCommands adds a warning to a final increment for each log with commands after the cut. It is the last
// step, so that it also counts the commands that a broker has accepted before it applied the closing of the topic.
func (t *incrementWriter) warnOfUndecidedCommands(ctx context.Context) error {
	if !t.IsFinal {
		return nil
	}

	ends, err := t.listOffsets(ctx, t.admin.ListEndOffsets)
	if err != nil {
		return err
	}

	undecided := map[string]int{} // by log
	for _, c := range t.copiers {
		topic := t.topics(c.Log).Commands
		span := partitionlog.Span{
			Topic:     topic,
			Partition: c.Partition,
			From:      c.nextCommand,
			To:        ends.of(topic, c.Partition),
		}
		err := partitionlog.Read(ctx, t.client, span, nil, func(r *kgo.Record) error {
			if len(r.Headers) > 0 { // not a filler of an earlier restore
				undecided[c.Log]++
			}

			return nil
		})
		if err != nil {
			return err
		}
	}

	for _, log := range t.Program.Names() {
		if undecided[log] > 0 {
			t.Warnings = append(t.Warnings, fmt.Sprintf("%d commands in %s were not decided, and are not in the "+
				"backup. Run only the role command until it has no lag, and repeat the backup.",
				undecided[log], t.topics(log).Commands))
		}
	}

	return nil
}
