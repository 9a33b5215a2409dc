//go:build integration || full

package backup

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
	"github.com/cqrsflow/cqrsflow/internal/testkit/tear"
)

// commitOpening writes the records of a command that opens a purse, as a processor would, and tears the transaction.
func (l *fixture) commitOpening(body []byte, abortedIn ...string) {
	l.startProcessor(l.t.TempDir())() // creates the topics
	topics := l.topics("purse")
	l.must(l.client.ProduceSync(l.t.Context(), &kgo.Record{Topic: topics.Commands}).FirstErr())

	injector := tear.New(l.client)
	writer, err := kgo.NewClient(append(slices.Clip(l.kafka),
		injector.Option(), kgo.TransactionalID("writer"), kgo.MaxVersions(kversion.V3_9_0()))...)
	l.must(err)
	defer writer.Close()

	now := time.Now()
	opened := event.Envelope{
		Aggregate: "purse", Stream: "a", Version: 1, Type: "school.v1.WalletOpened", CausationID: "open",
		Time: now, RecordedTime: now, LastOfCommand: true, ContentType: record.Protobuf, Data: body,
	}
	outcome := wire.Outcome{
		Aggregate: "purse", Stream: "a", Version: 1, CommandID: "open", Kind: event.Accepted,
		RecordedTime: now, Events: []event.Ref{opened.Ref()},
	}

	var enc record.Encoder
	done := injector.Arm(tear.Plan{Matches: tear.Writing(topics.Events), Aborts: tear.In(abortedIn...)})
	l.must(writer.BeginTransaction())
	for _, rec := range []*kgo.Record{enc.Outcome(&outcome, topics.Outcomes), enc.Event(&opened, topics.Events)} {
		l.must(writer.ProduceSync(l.t.Context(), rec).FirstErr())
	}

	l.must(writer.EndTransaction(l.t.Context(), kgo.TryCommit))
	tear.Await(l.t, done)
}

func TestNothingPassesOverATornTransaction(t *testing.T) {
	t.Parallel()
	l := newFixture(t, 1, saga.Parts(false))
	topics := l.topics("purse")
	l.commitOpening([]byte{}, topics.Events)

	_, err := Recover(asOperator(t.Context()), l.Settings, l.Program, l.client, topics.Commands)
	require.ErrorContains(t, err, "accepted commands open (offset 0)")

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	_, err = Take(ctx, l.System, t.TempDir())
	require.Error(t, err, "the backup waits for the repair")

	l.startProcessor(t.TempDir())
	require.EqualValues(t, 1, l.take(t.TempDir()).Events)
}

func TestUnknownFieldsSurviveARestore(t *testing.T) {
	t.Parallel()
	body := protowire.AppendVarint(protowire.AppendTag(nil, 77, protowire.VarintType), 90)
	source := newFixture(t, 1, saga.Parts(false))
	source.commitOpening(body)
	dir := t.TempDir()
	source.take(dir)

	target := newFixture(t, 2, saga.Parts(false))
	target.restore(Options{Path: dir})
	require.Equal(t, body, target.events()[0].Data)

	target.startProcessor(t.TempDir())
	outcome := target.send("", "purse/a", &schoolv1.Transfer{To: "b", Amount: 1})
	require.Equal(t, wire.CodeStreamTooNew, outcome.Code, "the processor must not decide on that stream")
}
