//go:build integration || full

package engine

import (
	"encoding/json"
	"errors"
	"iter"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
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
	f.advance(jobs.MaxPause)
	f.start()
	f.awaitStored(0, 1)
	f.awaitEffects("", "c1", "a1", "a2", "a3")
}

func TestRestoreKeepsIDsAndDrops(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.reject("a1", "forbidden")
	f.reject("b1", "forbidden")
	f.write("a1", "b1")
	f.start()
	before := f.awaitStored(0, 2)
	f.queue.Apply(jobs.Drop, before[0])

	restored := newFixture(t, 1)
	f.must(restored.restore(f.save()))
	assert.Equal(t, before[0].ID, restored.queue.List("scans", jobs.Dropped)[0].ID)
	assert.Equal(t, before[1].ID, restored.queue.List("scans", jobs.Dead)[0].ID)
}

// These lines are a sample of the durable format.
func TestRestoreOfSample(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	const prefix = `{"inbound":"scans","topicId":"AAAAAAAAAAAAAAAAAAAAAQ==",`
	const times = `"since":"2026-01-01T00:00:00Z","createdAt":"2026-01-01T00:00:00Z"}}`
	lines := []string{
		prefix + `"offsets":[7],"saved":"2026-01-01T00:00:00Z"}`,
		`{"inbound":"scans","job":{"input":"01/0/1/0/5","source":"records","log":"order","stream":"acme/o-1",` +
			`"partition":0,"offset":1,"orderKey":"a","key":"a","record":{"topic":"theirs","key":"YQ==","value":null},` +
			`"state":"dead","attempts":1,"error":"bad",` + times,
		`{"inbound":"scans","job":{"input":"01/0/2/0/5","source":"records","log":"order","stream":"gone/o-1",` +
			`"partition":0,"offset":2,"orderKey":"b","record":{"key":"Yg==","value":""},"state":"waiting",` + times,
	}
	f.must(f.restore(lines, "gone"))
	records := f.unfinished()
	if len(records) != 1 || records[0].Key != "a" || records[0].Error != "bad" || records[0].State != jobs.Dead {
		t.Errorf("got %+v, want only the dead letter of the tenant acme", records)
	}

	assert.ErrorContains(t, f.restore([]string{lines[0], prefix + `"record":{}}`}), "neither offsets nor a job")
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
