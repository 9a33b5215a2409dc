//go:build integration || full

package engine

import (
	"encoding/json"
	"errors"
	"iter"
	"maps"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/consumers/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/event"
)

func (f *fixture) save() (lines []string) {
	f.must(f.db.AcquireFunc(f.t.Context(), func(conn *pgxpool.Conn) error {
		return store.Save(f.t.Context(), conn.Conn(), f.db.Names, func(value any) error {
			line, err := json.Marshal(value)
			lines = append(lines, string(line))
			return err
		})
	}))
	return lines
}

func (f *fixture) restore(lines []string, withoutTenants ...string) error {
	values := iter.Seq2[json.RawMessage, error](func(yield func(json.RawMessage, error) bool) {
		for _, line := range lines {
			if !yield(json.RawMessage(line), nil) {
				return
			}
		}
	})
	stamp, err := StampForRestore(f.t.Context(), f.cfg.Client, f.cfg.Prefix)
	f.must(err)
	return f.db.AcquireFunc(f.t.Context(), func(conn *pgxpool.Conn) error {
		_, err := store.Restore(f.t.Context(), conn.Conn(), f.db.Names, values, withoutTenants, stamp)
		return err
	})
}

func TestRestoredInboundContinues(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.reject("a1", "too_early")
	f.reject("b1", "forbidden")
	f.write("a1", "a2", "b1", "c1")
	stop := f.start()
	f.awaitStored(2, 1)

	lines := f.save()
	f.write("a3")
	f.awaitStored(3, 1)
	stop()

	f.Expire(0, 4)
	f.must(f.restore(lines))
	if lag := f.status().Lag; lag != 1 {
		t.Errorf("got the lag %d, want 1: the record after the backup", lag)
	}

	f.reject("a1", "")
	f.advance(maxRetryPause)
	f.start()
	f.awaitStored(0, 1)
	f.awaitEffects("", "c1", "a1", "a2", "a3")
}

func TestRestoreKeepsNumbers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.reject("a1", "forbidden")
	f.reject("b1", "forbidden")
	f.write("a1")
	stop := f.start()
	f.awaitStored(0, 1)
	stop()

	// Restore into a sequence that has not reached the numbers of the backup.
	backup := strings.NewReplacer(`"number":1,`, `"number":41,`, `"lastNumber":1}`, `"lastNumber":50}`)
	f.must(f.restore(strings.Split(backup.Replace(strings.Join(f.save(), "\n")), "\n")))
	f.write("b1")
	f.start()
	f.awaitStored(0, 2)

	got := map[string]int64{}
	for _, record := range f.status().Inbound.Records {
		got[record.Key] = record.ID
	}

	if want := map[string]int64{"a": 41, "b": 51}; !maps.Equal(got, want) {
		t.Errorf("got the numbers %v, want %v", got, want)
	}
}

// These lines are a sample of the durable format.
func TestRestoreOfSample(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	const prefix = `{"inbound":"scans","topicId":"AAAAAAAAAAAAAAAAAAAAAQ==",`
	lines := []string{
		prefix + `"offsets":[7],"saved":"2026-01-01T00:00:00Z"}`,
		prefix + `"record":{"topic":"theirs","partition":0,"offset":1,"timestamp":5,"key":"YQ==","value":null,` +
			`"headers":[{"key":"aA==","value":"dg=="}],"tenant":"acme","dead":true,"reason":"bad","attempts":1,` +
			`"since":"2026-01-01T00:00:00Z"}}`,
		prefix + `"record":{"topic":"theirs","partition":0,"offset":2,"timestamp":5,"key":"Yg==","value":"",` +
			`"tenant":"gone","since":"2026-01-01T00:00:00Z"}}`,
	}
	f.must(f.restore(lines, "gone"))
	records := f.status().Inbound.Records
	if len(records) != 1 || records[0].Key != "a" || records[0].Reason != "bad" || records[0].Waiting {
		t.Errorf("got %+v, want only the dead letter of the tenant acme", records)
	}

	if err := f.restore(lines[1:]); !errors.Is(err, event.ErrCorrupt) {
		t.Errorf("got %v for records without offsets, want event.ErrCorrupt", err)
	}
}

func TestRestoredProgressSurvivesALossBeforeTheStart(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.write("a1")
	stop := f.start()
	f.awaitEffects("", "a1")
	stop()
	lines := f.save()

	f.cfg.Prefix = "restored"
	f.must(f.restore(lines))
	f.must(New(f.cfg).CopyProgress(t.Context()))

	f.loseDatabase()
	f.expectOperator("--to committed")
}
