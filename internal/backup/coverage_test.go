//go:build integration || full

package backup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
	"github.com/cqrsflow/cqrsflow/topology"
)

// withParts returns the fixture's system with another program.
func (l *fixture) withParts(parts ...cqrsflow.Part) System {
	s := l.System
	var err error
	s.Program, err = program.New(parts...)
	l.must(err)
	return s
}

// tickets is an aggregate type that the saga does not have.
func tickets(options ...decider.Option) cqrsflow.Part {
	draw := func(decider.CommandInfo, *schoolv1.Counter, *schoolv1.DrawNumber) (decider.Events, error) {
		return decider.Events{&schoolv1.NumberDrawn{}}, nil
	}
	options = append(options, decider.Handle(draw), decider.Ignore[*schoolv1.NumberDrawn]())
	return cqrsflow.Aggregate(decider.New[*schoolv1.Counter]("ticket", options...))
}

func TestBackupByAnotherRelease(t *testing.T) {
	t.Parallel()
	live := newFixture(t, 1, append(saga.Parts(false), tickets()))
	live.startProcessor(t.TempDir())
	_, stopReactor := live.startReactor()
	live.send("", "purse/a", &schoolv1.OpenWallet{})
	live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 1})
	live.awaitEvents(1, &schoolv1.Credited{})
	stopReactor()
	live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 2})
	older := live.withParts(saga.Parts(false)[0]) // without tickets and without the reactor

	t.Run("empty logs and the topics of others do not matter", func(t *testing.T) {
		others := append(topology.TopicsOf("cqrsflow.eu", "order").All(),
			topology.TopicsOf("cqrsflow2", "order").All()...)
		others = append(others, "cqrsflow.clicks.events")
		_, err := live.admin.CreateTopics(t.Context(), 1, 1, nil, others...)
		require.NoError(t, err)
		for _, topic := range others {
			require.NoError(t, live.client.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
		}

		_, err = Take(t.Context(), older, t.TempDir())
		require.NoError(t, err)
	})

	live.send("", "ticket/t", &schoolv1.DrawNumber{})

	t.Run("an unknown aggregate type fails the backup", func(t *testing.T) {
		dir := t.TempDir()
		_, err := Take(t.Context(), older, dir)
		require.ErrorIs(t, err, event.ErrConfig)
		require.ErrorContains(t, err, "cqrsflow.ticket.events")
		require.NoDirExists(t, filepath.Join(dir, "000001"))
	})

	t.Run("a type of the program cannot be left out", func(t *testing.T) {
		_, err := Take(t.Context(), older, t.TempDir(), "purse", "ticket")
		require.ErrorIs(t, err, event.ErrInvalid)
	})

	t.Run("a dropped type is left out on request, and an unknown reactor keeps its progress", func(t *testing.T) {
		dir := t.TempDir()
		taken, err := Take(t.Context(), older, dir, "ticket")
		require.NoError(t, err)
		require.Contains(t, taken.Elsewhere, "the events in cqrsflow.ticket.events (--without-aggregate)")

		restored := newFixture(t, 1, saga.Parts(false)).restore(Options{Path: dir})
		require.Equal(t, map[string]int64{"credits": 1}, restored.Pending)
		require.Empty(t, restored.FromStart)
	})

	t.Run("a program that has dropped a type restores only on request", func(t *testing.T) {
		dir := t.TempDir()
		live.take(dir)
		l := newFixture(t, 1, saga.Parts(false)[:1])
		l.assertRestoreFails(Options{Path: dir}, event.ErrUnknownType, "--without-aggregate ticket")
		l.assertRestoreFails(Options{
			Path:              dir,
			WithoutAggregates: []string{"ticket", "tikcet"},
		}, event.ErrInvalid, "tikcet")

		restored := l.restore(Options{Path: dir, WithoutAggregates: []string{"ticket"}})
		require.EqualValues(t, 1, restored.LeftOut)
		require.Equal(t, []string{"credits"}, restored.MissingConsumers)
	})

	t.Run("a reactor that has lost its offsets does not begin at the start", func(t *testing.T) {
		dir := t.TempDir()
		_, err := live.admin.DeleteGroup(t.Context(), "cqrsflow.credits.v1")
		require.NoError(t, err)
		live.take(dir)

		r := NewRestorer(live.System, Options{Path: dir})
		require.NoError(t, r.Check(t.Context()))
		require.Empty(t, r.FromStart)
		require.Equal(t, []string{"credits"}, r.lastManifest.LostPositions)
	})

	t.Run("a reactor without progress is announced", func(t *testing.T) {
		dir := t.TempDir()
		_, err := Take(t.Context(), older, dir, "ticket")
		require.NoError(t, err)

		r := NewRestorer(live.System, Options{Path: dir})
		require.NoError(t, r.Check(t.Context()))
		require.Equal(t, map[string]int64{"credits": 2}, r.FromStart)
	})
}

func TestUnknownMemberOfABoundaryIsCopied(t *testing.T) {
	t.Parallel()
	bank := decider.Boundary("bank")
	live := newFixture(t, 1, append(saga.Parts(false, bank), tickets(bank)))
	live.startProcessor(t.TempDir())
	live.send("", "ticket/t", &schoolv1.DrawNumber{})

	taken, err := Take(t.Context(), live.withParts(saga.Parts(false, bank)...), t.TempDir())
	require.NoError(t, err)
	require.EqualValues(t, 1, taken.Events)
	require.Len(t, taken.Elsewhere, 1)
	require.Contains(t, taken.Elsewhere[0], "the schemas of school.v1.NumberDrawn")
}

func TestTheFolderOfABackup(t *testing.T) {
	t.Parallel()
	live := newFixture(t, 1, school.Parts())
	live.startProcessor(t.TempDir())
	enrol(live, 0, 0)

	newVictim := func(t *testing.T) string {
		victim := filepath.Join(t.TempDir(), "victim")
		require.NoError(t, os.WriteFile(victim, []byte("precious"), 0o600))
		t.Cleanup(func() {
			text, err := os.ReadFile(victim)
			require.NoError(t, err)
			require.Equal(t, "precious", string(text))
		})
		return victim
	}

	t.Run("an empty volume is accepted", func(t *testing.T) {
		dir := t.TempDir()
		require.NoError(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0o700))
		_, err := Take(t.Context(), live.System, dir)
		require.NoError(t, err)
	})

	t.Run("a link as the lock is rejected", func(t *testing.T) {
		dir := t.TempDir()
		require.NoError(t, os.Symlink(newVictim(t), filepath.Join(dir, lockFile)))
		_, err := Take(t.Context(), live.System, dir)
		require.ErrorIs(t, err, safefile.ErrNotRegular)
	})

	t.Run("a link as the unfinished increment is rejected", func(t *testing.T) {
		dir := t.TempDir()
		require.NoError(t, os.Symlink(filepath.Dir(newVictim(t)), filepath.Join(dir, unfinishedDir)))
		_, err := Take(t.Context(), live.System, dir)
		require.ErrorIs(t, err, event.ErrInvalid)
	})

	t.Run("other links are not written through", func(t *testing.T) {
		dir := t.TempDir()
		require.NoError(t, os.Mkdir(filepath.Join(dir, unfinishedDir), 0o700))
		require.NoError(t, os.Link(newVictim(t), filepath.Join(dir, lockFile)))
		for _, name := range []string{"school-0-1.jsonl.zst", progressFile + ".new", manifestFile + ".new", sumFile} {
			require.NoError(t, os.Symlink(newVictim(t), filepath.Join(dir, unfinishedDir, name)))
		}

		_, err := Take(t.Context(), live.System, dir)
		require.NoError(t, err)
		_, err = Verify(t.Context(), live.System, dir)
		require.NoError(t, err)
	})
}
