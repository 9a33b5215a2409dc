//go:build integration || full

package backup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
)

// A dead letter only points to its event, so the resent command must get the metadata from that event again.
func TestMetadataSurvivesADeadLetterAndARestartOfTheProcessor(t *testing.T) {
	t.Parallel()
	l := newFixture(t, 1, saga.Parts(true))
	stores := t.TempDir()
	stopProcessor := l.startProcessor(stores)
	credits, _ := l.startReactor()
	l.send("", "purse/a", &schoolv1.OpenWallet{Balance: 100})
	l.send("", "purse/b", &schoolv1.OpenWallet{})

	transfer := func(request string) wire.Outcome {
		metadata := event.Metadata{"request": request}
		cmd := wire.Command{ID: "t-1", Type: "school.v1.Transfer", Stream: "a", Metadata: metadata}
		outcome, err := l.pub.Do(t.Context(), cmd, "purse", record.JSON, []byte(`{"to": "b", "amount": 17}`))
		require.NoError(t, err)
		return outcome
	}
	require.Equal(t, event.Accepted, transfer("first").Kind)
	poll.Until(t, "the credit is dead-lettered", func() bool { return len(l.jobsOf(credits)) == 1 })

	stopProcessor()
	l.Program = newFixture(t, 1, saga.Parts(false)).Program
	l.startProcessor(stores)
	require.True(t, transfer("second").Replayed)

	require.NoError(t, credits.ChangeJobs(t.Context(), jobs.Retry, l.jobsOf(credits)))
	l.awaitEvents(1, &schoolv1.Credited{})

	got := map[string]string{}
	for _, e := range l.events() {
		got[e.Type] = e.Metadata.String()
	}

	require.Equal(t, map[string]string{
		"school.v1.WalletOpened": "",
		"school.v1.Debited":      "request=first",
		"school.v1.Transfer":     "request=first",
		"school.v1.Credited":     "request=first",
	}, got)
}
