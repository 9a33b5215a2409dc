package readstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// MissedChange is what the dead letters of one stream do to its relations. The projection's rows lack that change.
type MissedChange struct {
	// Relations are the names of the relations of the stream's aggregate type.
	Relations []string
	// Before are the users before the first dead letter, and After those after the last. Each is nil if it is unknown.
	Before, After aggregates.Members
}

// MayShrink reports whether the change may take rows out of a scope. It considers all relations of the stream, because
// the projection may know them by other names.
func (c MissedChange) MayShrink(scope policy.Scope) bool {
	isOwn := func(relation string) bool { return slices.Contains(c.Relations, relation) }
	if c.After != nil && scope.Narrow(isOwn).Contains(c.After) {
		return false
	}

	// mayDiffer reports whether the user may be in a relation of some members, but not of others.
	mayDiffer := func(in, notIn aggregates.Members) bool {
		return slices.ContainsFunc(c.Relations, func(relation string) bool {
			mayBeIn := in == nil || slices.Contains(in[relation], scope.User)
			return mayBeIn && !slices.Contains(notIn[relation], scope.User)
		})
	}
	hasExclusion := slices.ContainsFunc(scope.Terms, func(term policy.Term) bool { return len(term.NotIn) > 0 })
	return mayDiffer(c.Before, c.After) || (hasExclusion && mayDiffer(c.After, c.Before))
}

// MissedChanges finds the changes of relations that projections have dead-lettered. It is safe for concurrent use.
type MissedChanges struct {
	history *History
	waiter  *Waiter
	// known spares each query the replay of all dead-lettered streams.
	known *lru.Cache[deadLetters, MissedChange]
}

// NewMissedChanges returns a MissedChanges that replays streams from the history.
func NewMissedChanges(history *History, waiter *Waiter) *MissedChanges {
	const tenants = 10
	known, _ := lru.New[deadLetters, MissedChange](tenants * MaxStaleRows) // fails only for a size below 1
	return &MissedChanges{history: history, waiter: waiter, known: known}
}

// deadLetters describes the dead letters of a stream.
type deadLetters struct {
	Log         string
	Key         event.StreamKey
	Partition   int32
	First, Last int64
	// Command is the offset of the last one's command.
	Command int64
	// Since tells them from dead letters with the same offsets before a restore.
	Since time.Time
}

// deadLettersSQL selects deadLetters. See gapsSQL for the tenant.
const deadLettersSQL = `SELECT aggregate, stream, partition, min("offset"), max("offset"), max(command_offset),
		min(dead_lettered_at)
	FROM {meta}.dead_letters d JOIN {meta}.consumers c ON c.consumer = d.consumer AND c.active_version = d.version
	WHERE d.consumer = $1 AND source = 'events' AND split_part(stream, '/', 1) IN ($2, '*', stream)
	GROUP BY 1, 2, 3 LIMIT $3`

// Of returns a MissedChange for each stream of the caller's tenant that a projection has dead-lettered. It needs no
// query while the projection has no dead letters. If there are more than MaxStaleRows streams, the error wraps
// event.ErrUnavailable.
func (m *MissedChanges) Of(ctx context.Context, model Model) ([]MissedChange, error) {
	if !m.waiter.hasDeadLetters(model.Name) {
		return nil, nil
	}

	rows, _ := m.history.pool.Query(ctx, deadLettersSQL, model.Name, principal.Tenant(ctx), MaxStaleRows+1)
	streams, err := pgx.CollectRows(rows, pgx.RowToStructByPos[deadLetters])
	if err != nil {
		return nil, StoreError(ctx, "look for dead letters", err)
	}
	if len(streams) > MaxStaleRows {
		return nil, fmt.Errorf("%w: %s has dead-lettered more than %d streams, whose relations cannot be verified",
			event.ErrUnavailable, model.Name, MaxStaleRows)
	}

	changes := make([]MissedChange, len(streams))
	for i, letters := range streams {
		if changes[i], err = m.changeOf(ctx, letters); err != nil {
			return nil, err
		}
	}

	return changes, nil
}

func (m *MissedChanges) changeOf(ctx context.Context, letters deadLetters) (change MissedChange, err error) {
	if change, isKnown := m.known.Get(letters); isKnown {
		return change, nil
	}

	address := letters.Key.In(letters.Log)
	typ := m.history.types[address.Aggregate]
	if typ == nil || len(typ.Relations) == 0 {
		return change, nil
	}

	for _, relation := range typ.Relations {
		change.Relations = append(change.Relations, relation.Name)
	}

	position := event.Position{Aggregate: letters.Log, Partition: letters.Partition, Offset: letters.Command}
	if _, err := m.waiter.Wait(ctx, HistoryModel, []event.Position{position}); err != nil {
		return change, err
	}

	var before, after int64
	err = m.history.pool.QueryRow(ctx, `SELECT coalesce(max(version) FILTER (WHERE event_offset < $4), 0),
			coalesce(max(version) FILTER (WHERE event_offset = $5), 0) FROM `+recordedStream,
		address.Aggregate, string(address.Stream), address.Tenant, letters.First, letters.Last).Scan(&before, &after)
	if err != nil || after == 0 { // Without the last event, the history has dead-lettered the stream, too.
		return change, StoreError(ctx, "find the versions of dead letters", err)
	}

	if change.Before, err = m.membersAt(ctx, typ, address.Stream, event.Version(before)); err != nil {
		return change, err
	}
	if change.After, err = m.membersAt(ctx, typ, address.Stream, event.Version(after)); err != nil {
		return change, err
	}

	m.known.Add(letters, change)
	return change, nil
}

// membersAt returns the users in the relations of a stream at a version, or nil if this program cannot compute them.
func (m *MissedChanges) membersAt(
	ctx context.Context, typ *aggregates.Type, id event.StreamID, version event.Version,
) (aggregates.Members, error) {
	if version == 0 {
		return aggregates.Members{}, nil
	}

	snapshot, err := m.history.state(ctx, recordedStream, typ.Name, id, At{Version: version})
	_, isUnreadable := errors.AsType[*EventError](err)
	switch {
	case errors.Is(err, ErrDeleted):
		return aggregates.Members{}, nil
	case isUnreadable, errors.Is(err, event.ErrCorrupt):
		return nil, nil
	case err != nil:
		return nil, err
	}

	members, _ := usercode.CatchResult(func() (aggregates.Members, error) { // nil after a panic
		return typ.MembersOf(id, snapshot.State), nil
	})
	return members, nil
}
