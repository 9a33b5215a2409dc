package readstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
)

// DeadLetteredSQL is the format of an SQL condition that is true if the active version of a projection has
// dead-lettered a stream. Its arguments are SQL expressions for the projection, the stream's key, and the stream's
// aggregate type or boundary.
const DeadLetteredSQL = `EXISTS (
	SELECT FROM {meta}.dead_letters k
	JOIN {meta}.consumers a ON a.consumer = k.consumer AND a.active_version = k.version
	WHERE k.consumer = %s AND k.stream = %s AND k.aggregate = %s)`

var deadLetteredStreamSQL = "SELECT " + fmt.Sprintf(DeadLetteredSQL, "$1", "$2", "$3")

// IsDeadLettered reports whether a projection has dead-lettered the stream because it could not apply an event. The
// stream's rows are then stale.
func (h *History) IsDeadLettered(
	ctx context.Context,
	projection, aggregate string,
	stream event.StreamID,
) (bool, error) {
	_, address, err := h.resolveStream(ctx, aggregate, stream)
	if err != nil {
		return false, err
	}

	var deadLettered bool
	err = h.pool.QueryRow(ctx, deadLetteredStreamSQL, projection, string(address.Key()), address.Log()).
		Scan(&deadLettered)
	return deadLettered, StoreError(ctx, "look for dead letters", err)
}

// Gaps says what a read model lacks because of dead letters.
type Gaps struct {
	// IsStale is true if the read model has dead-lettered any event.
	IsStale bool
	// Lacking are the streams for which it has dead-lettered an event of a command at one of the given positions.
	Lacking []event.Address
}

const (
	blockedSQL = `SELECT ARRAY(SELECT consumer FROM {meta}.consumers c WHERE EXISTS (
		SELECT FROM {meta}.dead_letters d WHERE d.consumer = c.consumer AND d.version = c.active_version))`

	// In gapsSQL, the key of a stream without a tenant has no slash, or begins with "*/".
	gapsSQL = `WITH letters AS NOT MATERIALIZED (
		SELECT d.* FROM {meta}.dead_letters d
		JOIN {meta}.consumers c ON c.consumer = d.consumer AND c.active_version = d.version
		WHERE d.consumer = ANY ($1) AND d.source = 'events'
			AND ($2 = '' OR split_part(stream, '/', 1) IN ($2, '*', stream)))
	SELECT EXISTS (SELECT FROM letters), array_agg(aggregate), array_agg(stream) FROM letters
	WHERE (aggregate, partition, command_offset) IN (SELECT * FROM unnest($3::text[], $4::int[], $5::bigint[]))`
)

// Gaps looks for the dead letters of a read model. If tenant is not empty, it ignores the streams of other tenants.
// Call Gaps after Wait. It needs no query while the read model has no dead letters.
func (w *Waiter) Gaps(ctx context.Context, model Model, tenant string, positions []event.Position) (Gaps, error) {
	names := []string{model.Name, model.Mirrors} // an index lacks what its list lacks
	if !slices.ContainsFunc(names, w.hasDeadLetters) {
		return Gaps{}, nil
	}

	var logs []string
	var partitions []int32
	var offsets []int64
	for _, position := range positions {
		logs = append(logs, position.Aggregate)
		partitions = append(partitions, position.Partition)
		offsets = append(offsets, position.Offset)
	}

	var gaps Gaps
	var lackingLogs, lackingKeys []string
	err := w.cfg.Pool.QueryRow(ctx, gapsSQL, names, tenant, logs, partitions, offsets).
		Scan(&gaps.IsStale, &lackingLogs, &lackingKeys)
	for i, key := range lackingKeys {
		gaps.Lacking = append(gaps.Lacking, event.StreamKey(key).In(lackingLogs[i]))
	}

	return gaps, StoreError(ctx, "look for dead letters", err)
}

// hasDeadLetters reports whether a read model had dead letters when its checkpoints were last read.
func (w *Waiter) hasDeadLetters(model string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Contains(w.mu.blocked, model)
}
