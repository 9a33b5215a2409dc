package processor

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// The snapshots topic is lost, but the local store is not, so the next rounds contain only the changed streams. An
// owner without a store detects that the snapshots are incomplete, and reads the log.
func TestRoundsContinueLostSnapshots(t *testing.T) {
	for name, c := range map[string]struct {
		// stream gets a command before the loss. Only s0 to s4 get commands afterwards.
		stream string
		// window determines whether the lost pages of known commands still matter. With a short window, they do not.
		window func(*Config)
		want   wire.Outcome
	}{
		"a state":         {"quiet", shortWindow(), wire.Outcome{Version: 2}},
		"a known command": {"s0", func(*Config) {}, wire.Outcome{Version: 1 + 8 + 8, Replayed: true}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLossEnv(t)
			config := func(cfg *Config) { l.detectLosses(cfg); c.window(cfg) }
			p := l.publisher()
			early := command(c.stream, "deposit")
			early.ID = "key-1"
			_, stop := l.startProcessor(config)
			l.do(p, early, amount(3))
			l.fill(p)
			stop()
			l.delete(accountTopics.Snapshots)
			l.apply()
			l.check()
			_, stop = l.startProcessor(config)
			l.fill(p)
			stop()
			l.dir = t.TempDir()
			l.startProcessor(config)
			if o := l.do(p, early, amount(3)); o.Version != c.want.Version || o.Replayed != c.want.Replayed {
				t.Errorf("version %d, replayed %v; want %d, %v", o.Version, o.Replayed, c.want.Version, c.want.Replayed)
			}
		})
	}
}

// Two owners write different commands to the same page, and compaction keeps only one version. A restore detects that
// the page is not the marker's.
func TestOverwrittenPageIsDetected(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(id string) (page *kgo.Record, m *cqrsflowv1.CheckpointMarker) {
		p := scratchPartition(t)
		p.begin()
		p.remember(commandKeyOf("s", "", id), store.Accepted{})
		must(p.commit())
		p.round = round{
			window: windowProgress{next: store.EpochStart(0)},
			marker: &cqrsflowv1.CheckpointMarker{Window: &cqrsflowv1.KnownWindow{}},
		}
		p.overlay.round.window = p.round.window
		must(p.advanceWindow(func(r *kgo.Record) { page = r }))
		must(p.commit())
		return page, p.round.marker
	}
	ours, marker := write("one")
	theirs, _ := write("other")
	for page, want := range map[*kgo.Record]bool{ours: true, theirs: false} {
		b, err := scratchPartition(t).store.NewSnapshotLoader()
		must(err)
		pages := newPageReader(b, 0)
		_, err = pages.save(page)
		must(err)
		intact, err := pages.load(t.Context(), marker.Window)
		must(err)
		if intact != want {
			t.Errorf("the pages are intact: got %v, want %v", intact, want)
		}

		must(b.Close())
	}
}
