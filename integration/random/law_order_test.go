//go:build integration || full

package random_test

import (
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// checkOrder compares the order in which each tenant's statement was written with the order of the calls.
func (r *run) checkOrder(f facts) error {
	mayBeOvertaken := func(c call) bool { return f.performedAny("wrong-clock") || r.mayBeLate(f, c) }
	var errs []error
	for _, tenant := range bank.Tenants {
		refs, err := r.readAppliedRefs(tenant)
		errs = append(errs, err, r.checkAppliedOrder(f, refs, mayBeOvertaken))
	}

	return errors.Join(errs...)
}

// readAppliedRefs returns the refs of a tenant's entries, in the order in which the projection has inserted them.
func (r *run) readAppliedRefs(tenant string) ([]string, error) {
	conn, err := r.target().SQL(r.ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close(r.ctx)

	if _, err := conn.Exec(r.ctx, `SELECT set_config('cqrsflow.tenant', $1, false)`, tenant); err != nil {
		return nil, err
	}

	rows, _ := conn.Query(r.ctx, `SELECT ref FROM statements ORDER BY applied`)
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// checkAppliedOrder requires that the entry of an accepted command precedes the entries of all commands that were sent
// after its response. mayBeOvertaken excuses a command only towards other Kafka keys, because no fault reorders a
// partition.
func (v variant) checkAppliedOrder(f facts, refs []string, mayBeOvertaken func(call) bool) error {
	lastSent := map[string]call{} // among the entries so far, by Kafka key
	for _, ref := range refs {
		c := f.findCall(ref)
		if c.event == nil { // The entry is the effect of another event.
			continue
		}

		key := v.recordKey(c.stream)
		for otherKey, other := range lastSent {
			isOvertaken := f.stands(c.accepted) && c.accepted.Before(other.sent)
			if isOvertaken && (otherKey == key || !mayBeOvertaken(c)) {
				return lawOrder.violated("%s of %v was accepted before %s of %v was sent, but is applied after it",
					ref, c.stream, other.event.GetRef(), other.stream)
			}
		}

		if c.sent.After(lastSent[key].sent) {
			lastSent[key] = c
		}
	}

	return nil
}

func TestTheLawOfOrderCanFail(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	credit := func(ref, to string, sent, accepted int64) call {
		return call{
			stream: account("north", to), event: &bankv1.Credited{Ref: ref}, sent: at(sent), accepted: at(accepted),
		}
	}
	calls := []call{
		credit("first", "k1:a", 1, 2),
		credit("concurrent", "k1:b", 1, 4),
		credit("same-key", "k1:b", 3, 4),
		credit("other-key", "k2:a", 3, 4),
	}

	for name, test := range map[string]struct {
		refs      []string
		isExcused bool
		undone    []period
		want      string
	}{
		"the order of the calls": {refs: []string{"first", "first/bonus", "other-key", "same-key"}},
		"concurrent calls":       {refs: []string{"concurrent", "first"}},
		"another partition":      {refs: []string{"other-key", "first"}, want: "before other-key"},
		"a fault excuses that":   {refs: []string{"other-key", "first"}, isExcused: true},
		"but not within a partition": {
			refs: []string{"same-key", "concurrent", "first"}, isExcused: true, want: "before same-key",
		},
		"a response that a restore has undone": {refs: []string{"same-key", "first"}, undone: []period{{at(1), at(3)}}},
	} {
		t.Run(name, func(t *testing.T) {
			f := facts{calls: calls, undone: test.undone}
			mayBeOvertaken := func(call) bool { return test.isExcused }
			assertVerdict(t, test.want, variant{isKeyed: true}.checkAppliedOrder(f, test.refs, mayBeOvertaken))
		})
	}
}
