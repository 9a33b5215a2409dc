package processor

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Two processes share a folder. When a partition moves between them, the new owner reuses the store, unless the last
// owner hangs and the new owner needs a spare store. The spare store later replaces the first one, but only if it was
// restored successfully.
func TestAStoreMovesWithItsPartition(t *testing.T) {
	t.Parallel()
	typ := accountType()
	for _, restoring := range []error{nil, event.ErrUnavailable, event.ErrCorrupt} {
		dir := t.TempDir()
		open := func(result error) (at string, close func() error) {
			t.Helper()
			p, err := NewProcessor(Config{
				Kafka:    []kgo.Opt{kgo.SeedBrokers("127.0.0.1:1")},
				Types:    []*aggregates.Type{typ},
				Dir:      dir,
				Instance: "test",
				Logger:   quiet,
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(p.admin.Close)
			part, release, err := p.acquire(t.Context(), typ, 7)
			if err != nil {
				t.Fatal(err)
			}

			if freed, err := p.restoreUntilFirstIsFree(t.Context(), part, func(context.Context) error {
				return result
			}); freed || !errors.Is(err, result) {
				t.Fatal(freed, err)
			}

			return part.dir, release
		}
		hung, free := open(nil)
		if want := filepath.Join(dir, typ.Name, "7"); hung != want {
			t.Errorf("the first owner's store is %s, not %s", hung, want)
		}

		at, release := open(restoring)
		if at != hung+".1" {
			t.Errorf("while the last owner hangs, the next has the store %s", at)
		}

		if err := errors.Join(os.WriteFile(filepath.Join(at, "spare"), nil, 0o600), free(), release()); err != nil {
			t.Fatal(err)
		}

		at, release = open(nil)
		if at != hung {
			t.Errorf("all owners have closed their stores, but the next has %s", at)
		}

		if _, err := os.Stat(filepath.Join(at, "spare")); (err == nil) != (restoring == nil) {
			t.Errorf("restoring the spare store ended with %v; the next owner has it: %v", restoring, err == nil)
		}

		if err := release(); err != nil {
			t.Error(err)
		}
	}
}

// The last owner closes its store late, but before a spare store is built. The next owner then uses the original store.
func TestAStoreThatIsClosedLate(t *testing.T) {
	l := newTestEnv(t, 1)
	p := l.publisher()
	_, stop := l.startProcessor()
	l.do(p, command("s", "deposit"), amount(1))
	stop()
	first := filepath.Join(l.dir, "account", "0")
	lock, err := safefile.LockDir(lockOf(first))
	if err != nil {
		t.Fatal(err)
	}

	next, err := NewProcessor(l.config())
	if err != nil {
		t.Fatal(err)
	}

	for range cap(next.rebuilding) { // building a store takes for ever
		next.rebuilding <- struct{}{}
	}

	l.run(next)
	l.await(next, func(Partition) bool {
		_, err := os.Stat(first + ".1")
		return err == nil
	})
	if err := lock.Release(); err != nil {
		t.Fatal(err)
	}

	if o := l.do(p, command("s", "deposit"), amount(1)); o.Version != 2 {
		t.Errorf("got %+v, want version 2", o)
	}
}
