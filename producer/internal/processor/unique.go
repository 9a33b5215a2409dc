package processor

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// Unique constraints are checked against an index over the states in the local store. The index is not in the log. It
// only lists candidate streams, in the store and in the overlay. The current state of a candidate determines whether it
// still has the value. So nothing has to be undone after a rejection or an abort, and a swap within a transaction needs
// no special case.

// claim is a change of the unique index: a stream has taken a value or, if released is true, has given it up.
type claim struct {
	value    store.ValueKey
	stream   event.StreamKey
	released bool
}

// uniqueScope identifies the streams among which a value must be unique.
type uniqueScope struct {
	// key is the tenant or, in a keyed boundary, the record key.
	key       string
	aggregate string
}

func (p *partition) uniqueScopeOf(address event.Address) uniqueScope {
	if p.typ.Keyed {
		return uniqueScope{key: p.typ.RecordKey(address), aggregate: address.Aggregate}
	}

	return uniqueScope{key: address.Tenant, aggregate: address.Aggregate}
}

// valueKey returns the key of a value that a stream claims.
func (p *partition) valueKey(address event.Address, uniqueValue aggregates.Claim) store.ValueKey {
	var buf [256]byte
	b := buf[:0]
	scope := p.uniqueScopeOf(address)

	// A zero byte separates the parts unambiguously, because only the last part can contain that byte.
	for _, part := range [...]string{scope.key, scope.aggregate, uniqueValue.Field, uniqueValue.Value} {
		b = append(append(b, part...), 0)
	}

	sum := sha256.Sum256(b)
	return store.ValueKey(sum[:len(store.ValueKey{})])
}

// uncheckedValue is the subject of rejectUnreadable for a stream that may have a unique value.
const uncheckedValue = "a unique value cannot be checked, because another stream"

// checkUnique returns how a decision changes the unique index, or a rejection if it could add a duplicate. Values that
// a stream had before are not checked, so duplicates that are older than the constraint stay usable. Any other error
// means that the store has failed.
func (p *partition) checkUnique(changes []change) (claims []claim, err error) {
	var added map[store.ValueKey]bool // the values that earlier streams of this decision have taken
	for _, streamChange := range changes {
		typ := streamChange.after.typ
		key := streamChange.after.id
		if len(typ.Unique) == 0 {
			continue
		}

		address := key.In(p.typ.Name)
		before := typ.Claims(streamChange.before.State)
		after := typ.Claims(streamChange.after.State)
		var conflict *aggregates.Claim
		for uniqueValue := range after {
			if before[uniqueValue] {
				continue
			}

			if loadErr := p.unindexed[p.uniqueScopeOf(address)]; loadErr != nil {
				return nil, rejectUnreadable(uncheckedValue, loadErr)
			}

			value := p.valueKey(address, uniqueValue)
			isTaken, err := p.isValueTaken(value, uniqueValue, key, changes)
			if err != nil {
				return nil, err
			}

			// Report the first field by name, so that the response does not depend on the order of the map.
			isDuplicate := isTaken || added[value]
			if isDuplicate && (conflict == nil || uniqueValue.Field < conflict.Field) {
				conflict = &uniqueValue
			}

			if len(changes) > 1 {
				if added == nil {
					added = map[store.ValueKey]bool{}
				}

				added[value] = true
			}

			claims = append(claims, claim{value: value, stream: key})
		}

		if conflict != nil {
			return nil, typ.Duplicate(*conflict)
		}

		for uniqueValue := range before {
			if !after[uniqueValue] {
				claims = append(claims, claim{value: p.valueKey(address, uniqueValue), stream: key, released: true})
			}
		}
	}

	return claims, nil
}

// isValueTaken reports whether a stream other than ownStream had a value before a decision, and still has it
// afterwards. If a candidate stream cannot be read, the error is a rejection.
func (p *partition) isValueTaken(
	value store.ValueKey,
	uniqueValue aggregates.Claim,
	ownStream event.StreamKey,
	changes []change,
) (bool, error) {
	candidates, err := p.store.Claimants(value)
	if err != nil {
		p.damaged = true
		return false, fmt.Errorf("read the unique index of %s: %w", p, err)
	}

	// Only the last claimant in this transaction matters. Earlier claimants must have released the value.
	if last, ok := p.overlay.claimants[value]; ok {
		candidates = append(candidates, last)
	}

	for _, key := range candidates {
		if key == ownStream {
			continue
		}

		var stream *loadedStream
		if i := slices.IndexFunc(changes, func(ch change) bool { return ch.after.id == key }); i >= 0 {
			stream = changes[i].after
		} else {
			stream, err = p.load(key)
			if isUnreadable(err) { // The stream may have released the value since.
				return false, rejectUnreadable(uncheckedValue, err)
			}
			if err != nil {
				return false, err
			}
		}

		if stream.typ.Claims(stream.State)[uniqueValue] {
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

// maxReportedDuplicates is how many duplicates a restore lists in its log message.
const maxReportedDuplicates = 10

// reindex brings the unique index up to date after a restore, which has stored events without applying them to the
// states.
func (p *partition) reindex(ctx context.Context, log *slog.Logger) error {
	var examples []string
	duplicates := 0
	p.unindexed = map[uniqueScope]error{} // Reindex visits every unreadable stream again
	claimsOf := func(key event.StreamKey, since event.Version) ([]store.Claim, bool, error) {
		claims, err := p.claimsSince(key, since)
		if isUnreadable(err) {
			address := key.In(p.typ.Name)
			p.unindexed[p.uniqueScopeOf(address)] = err
			log.Error("a stream cannot be read, so the streams that share its unique constraints get no new values; "+
				"deploy a release that can read the stream", "stream", address.String(), "error", err)
			return nil, false, nil
		}

		return claims, err == nil, err
	}
	onDuplicate := func(field string, a, b event.StreamKey) {
		duplicates++
		if duplicates <= maxReportedDuplicates {
			examples = append(examples, fmt.Sprintf("%s of %s and %s", field, a.In(p.typ.Name), b.In(p.typ.Name)))
		}
	}
	if err := p.store.Reindex(ctx, claimsOf, onDuplicate); err != nil {
		return fmt.Errorf("restore %s: index its unique values: %w", p, err)
	}

	if duplicates > 0 {
		log.Warn("streams have the same value in a unique field, from before the constraint; they stay usable, and "+
			"no other stream gets the value",
			"partition", p.String(), "duplicates", duplicates, "examples", examples)
	}

	return nil
}

// claimsSince returns the unique values of a stream, and those that it had at an earlier version and has released. If
// released values stayed in a follower's index, a value that often moves would get ever more candidates.
func (p *partition) claimsSince(key event.StreamKey, since event.Version) (claims []store.Claim, err error) {
	var before map[aggregates.Claim]bool
	stream, err := p.loadObserved(key, func(earlier *loadedStream) {
		if since > 0 && earlier.Version == since {
			before = earlier.typ.Claims(earlier.State)
		}
	})
	if err != nil {
		return nil, err
	}

	address := key.In(p.typ.Name)
	for c := range stream.typ.Claims(stream.State) {
		claims = append(claims, store.Claim{Value: p.valueKey(address, c), Field: c.Field})
		delete(before, c)
	}

	for c := range before {
		claims = append(claims, store.Claim{Value: p.valueKey(address, c), Released: true})
	}

	return claims, nil
}
