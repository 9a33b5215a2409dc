//go:build integration || full

package backup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
)

func TestAggregateTypeIsRenamed(t *testing.T) {
	t.Parallel()
	live := newFixture(t, 1, append(saga.Parts(false), tickets()))
	live.startProcessor(t.TempDir())
	_, stopReactor := live.startReactor()
	live.send("", "ticket/t", &schoolv1.DrawNumber{})
	live.send("", "purse/a", &schoolv1.OpenWallet{})
	live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 1})
	live.awaitEvents(1, &schoolv1.Credited{})
	stopReactor()
	live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 2})
	dir := t.TempDir()
	live.take(dir)

	renamed := newFixture(t, 1, append(saga.PartsNamed("wallet", false), tickets()))
	rename := func(former, current string) Options {
		return Options{Path: dir, RenamedAggregates: map[string]string{former: current}}
	}
	renamed.assertRestoreFails(Options{Path: dir}, event.ErrUnknownType, "--rename-aggregate purse=NEW")
	renamed.assertRestoreFails(rename("purse", "walet"), event.ErrConfig, "no aggregate type walet")
	renamed.assertRestoreFails(rename("ticket", "wallet"), event.ErrConfig, "still has the aggregate type ticket")
	renamed.assertRestoreFails(rename("purse", "ticket"), event.ErrConfig, "cannot be merged")

	restored := renamed.restore(rename("purse", "wallet"))
	require.Equal(t, map[string]int64{"credits": 1}, restored.Pending)
	renamed.startProcessor(t.TempDir())
	renamed.startReactor()
	renamed.awaitEvents(2, &schoolv1.Credited{})
	reopened := renamed.send("", "wallet/a", &schoolv1.OpenWallet{})
	require.EqualValues(t, 7, reopened.Version, "one opening, and two transfers with three events each")
}

func TestRestoreRefusesARenamedReactor(t *testing.T) {
	t.Parallel()
	live := newFixture(t, 1, saga.Parts(false))
	live.startProcessor(t.TempDir())
	live.startReactor()
	live.send("", "purse/a", &schoolv1.OpenWallet{})
	live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 1})
	live.awaitEvents(1, &schoolv1.Credited{})
	dir := t.TempDir()
	live.take(dir)

	renamed := newFixture(t, 1, saga.Parts(false))
	renamed.Program.Reactors[0].Name = "deposits"
	renamed.assertRestoreFails(Options{Path: dir}, event.ErrConfig, "lacks the consumer credits")

	renamed.Program.Removed = []string{"credits"}
	require.Equal(t, []string{"credits"}, renamed.restore(Options{Path: dir}).MissingConsumers)
}

// The backup has a dead-lettered command. The restored release has another name for the aggregate type, on which the
// command's ID depends, or sends another command at the same position.
func TestDeadLetteredCommandIsRestoredForANewRelease(t *testing.T) {
	t.Parallel()
	live := newFixture(t, 1, saga.Parts(true))
	live.startProcessor(t.TempDir())
	awaitLetter := func(r *enginetest.Reactor, reason string) {
		poll.Until(t, "there is a dead letter about "+reason, func() bool {
			letters := live.jobsOf(r)
			return len(letters) == 1 && strings.Contains(letters[0].Error, reason)
		})
	}
	running, _ := live.startReactor()
	live.send("", "purse/a", &schoolv1.OpenWallet{})
	live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: saga.PoisonCommandAmount})
	awaitLetter(running, "")
	dir := t.TempDir()
	live.take(dir)

	renamed := newFixture(t, 1, saga.PartsNamed("wallet", false))
	renamed.restore(Options{Path: dir, RenamedAggregates: map[string]string{"purse": "wallet"}})
	renamed.startProcessor(t.TempDir())
	renamed.startReactor()
	renamed.awaitEvents(1, &schoolv1.Credited{})

	payAnother := func(_ *event.Recorded, transfer *schoolv1.Transfer) (event.StreamID, *schoolv1.Credit) {
		return "b", &schoolv1.Credit{Amount: transfer.Amount}
	}
	changedReactor := reactor.Part(reactor.Spec{
		Name: "credits", BeginAt: consumers.Start, On: []reactor.Handler{reactor.Handle(payAnother)},
	})
	changed := newFixture(t, 1, []cqrsflow.Part{saga.Parts(false)[0], changedReactor})
	changed.restore(Options{Path: dir})
	changed.startProcessor(t.TempDir())
	running, _ = changed.startReactor()
	awaitLetter(running, "does not cause the same commands")
}
