package processor

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"
)

// Unique constraints are checked against an index over the states in the local store. Nothing of it is in the log. The
// index only names candidates, in the store and in the overlay; whether one still has the value is decided by its
// current state. So nothing has to be undone after a rejection or an abort, and a swap within a transaction needs no
// special case.

// claim is a change of the unique index.
type claim struct {
	value    store.ValueKey
	stream   event.StreamKey
	released bool
}

// valueKey returns the key of a value that a stream claims.
func valueKey(a event.Address, c aggregates.Claim) store.ValueKey {
	var buf [256]byte
	b := buf[:0]
	for _, part := range [...]string{a.Tenant, a.Aggregate, c.Field, c.Value} { // only the last can have a zero byte
		b = append(append(b, part...), 0)
	}

	sum := sha256.Sum256(b)
	return store.ValueKey(sum[:16])
}

// checkUnique returns how a decision changes the unique index, or a rejection if it would add a duplicate. Values that
// a stream had before are not checked, so duplicates that are older than the constraint stay usable. Any other error
// means that the store has failed.
func (p *partition) checkUnique(changes []change) (claims []claim, err error) {
	var added map[store.ValueKey]bool
	for _, ch := range changes {
		t, key := ch.after.typ, ch.after.id
		if len(t.Unique) == 0 {
			continue
		}

		a := key.In(p.typ.Name)
		before := t.Claims(ch.before.State)
		after := t.Claims(ch.after.State)
		var taken *aggregates.Claim
		for c := range after {
			if before[c] {
				continue
			}

			value := valueKey(a, c)
			held, err := p.isValueTaken(value, c, key, changes)
			if err != nil {
				return nil, err
			}

			// the same response whatever the order of the map
			if (held || added[value]) && (taken == nil || c.Field < taken.Field) {
				taken = &c
			}

			if len(changes) > 1 {
				if added == nil {
					added = map[store.ValueKey]bool{}
				}

				added[value] = true
			}

			claims = append(claims, claim{value: value, stream: key})
		}

		if taken != nil {
			return nil, t.Duplicate(*taken)
		}

		for c := range before {
			if !after[c] {
				claims = append(claims, claim{value: valueKey(a, c), stream: key, released: true})
			}
		}
	}

	return claims, nil
}

// isValueTaken reports whether another stream than own had a value before a decision, and still has it afterwards. One
// that cannot be read counts.
func (p *partition) isValueTaken(
	value store.ValueKey,
	c aggregates.Claim,
	own event.StreamKey,
	changes []change,
) (bool, error) {
	candidates, err := p.store.Claimants(value)
	if err != nil {
		p.damaged = true
		return false, fmt.Errorf("read the unique index of %s: %w", p, err)
	}

	// earlier ones of this transaction have released it, or it could not have claimed it
	if last, ok := p.overlay.claimants[value]; ok {
		candidates = append(candidates, last)
	}

	for _, key := range candidates {
		if key == own {
			continue
		}

		var l *loadedStream
		if i := slices.IndexFunc(changes, func(ch change) bool { return ch.after.id == key }); i >= 0 {
			l = changes[i].after
		} else if l, err = p.load(key); isUnreadable(err) {
			return true, nil
		} else if err != nil {
			return false, err
		}

		if l.typ.Claims(l.State)[c] {
			return true, nil
		}
	}

	return false, nil
}

// hasUniqueFields reports whether a stream is of a type with unique fields.
func hasUniqueFields(log *aggregates.Type, key event.StreamKey) bool {
	t := log.Member(key.In(log.Name).Aggregate)
	return t != nil && len(t.Unique) > 0
}

// maxReportedDuplicates is how many duplicates a restore names.
const maxReportedDuplicates = 10

// reindex brings the unique index up to date after a restore, which has stored events without folding them.
func (p *partition) reindex(ctx context.Context, log *slog.Logger) error {
	var examples []string
	duplicates := 0
	err := p.store.Reindex(ctx, func(key event.StreamKey) (claims []store.Claim, ok bool, err error) {
		l, err := p.load(key)
		if isUnreadable(err) {
			log.Error("a stream cannot be read, so other streams can take its unique values",
				"stream", key.In(p.typ.Name).String(), "error", err)
			return nil, false, nil
		}

		if err != nil {
			return nil, false, err
		}

		for c := range l.typ.Claims(l.State) {
			claims = append(claims, store.Claim{Value: valueKey(key.In(p.typ.Name), c), Field: c.Field})
		}

		return claims, true, nil
	}, func(field string, a, b event.StreamKey) {
		duplicates++
		if duplicates <= maxReportedDuplicates {
			examples = append(examples, fmt.Sprintf("%s of %s and %s", field, a.In(p.typ.Name), b.In(p.typ.Name)))
		}
	})
	if err != nil {
		return fmt.Errorf("restore %s: index its unique values: %w", p, err)
	}

	p.read = 0
	if duplicates > 0 {
		log.Warn("streams have the same value in a unique field, from before the constraint; they stay usable, and "+
			"no other stream gets the value",
			"partition", p.String(), "duplicates", duplicates, "examples", examples)
	}

	return nil
}
