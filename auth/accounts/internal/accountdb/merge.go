package accountdb

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
)

// LoggedUser is what the log knows of a user.
type LoggedUser struct {
	// Version is the Change.Version of the user's last event.
	Version int64
	Roles   []string
	// ErasedAt is zero unless the user has been erased.
	ErasedAt time.Time
}

// Merged counts what has become of the users of a backup.
type Merged struct {
	Restored int64 `json:"restored"`
	// Kept counts the users whose row in the database is at least as new.
	Kept   int64 `json:"kept"`
	Erased int64 `json:"erased"`
	// Displaced are the IDs of the users who were not restored, because another account has their address.
	Displaced []string `json:"displaced,omitempty"`
}

// Merge restores the batches of [Store.Export] in one transaction, and ends all sessions. The backup, the database and
// the log can each be the oldest of the three, so none overwrites another: a user whom any of them has erased stays
// erased, and otherwise the later row and the later roles win. What the log lacks is put into the outbox.
func (s *Store) Merge(
	ctx context.Context, batches iter.Seq2[Batch, error], logged map[string]LoggedUser,
) (Merged, error) {
	tx, err := s.pool.BeginTx(ctx, pgx.TxOptions{})
	if err != nil {
		return Merged{}, classifyError(err)
	}
	defer func() { _ = tx.Rollback(ctx) }()

	m := &merger{Store: s, tx: tx, logged: logged}
	if err := m.begin(ctx); err != nil {
		return Merged{}, classifyError(err)
	}

	for batch, err := range batches {
		if err != nil {
			return Merged{}, err
		}

		if err := m.add(ctx, batch); err != nil {
			return Merged{}, classifyError(err)
		}
	}

	if err := m.finish(ctx); err != nil {
		return Merged{}, classifyError(err)
	}

	return m.Merged, classifyError(tx.Commit(ctx))
}

// merger performs one call of Merge.
type merger struct {
	*Store
	Merged
	tx     pgx.Tx
	logged map[string]LoggedUser
}

// deleteErasedSQL deletes the users who have an account although the table audit has their erasure.
const deleteErasedSQL = `DELETE FROM {accounts}.users
	WHERE id IN (SELECT user_id FROM {accounts}.audit WHERE event = 'UserErased')`

// begin applies the erasures of the log.
func (m *merger) begin(ctx context.Context) error {
	var ids []string
	var times []time.Time
	for id, logged := range m.logged {
		if !logged.ErasedAt.IsZero() {
			ids = append(ids, id)
			times = append(times, logged.ErasedAt)
		}
	}

	var statements pgx.Batch
	statements.Queue("SET LOCAL synchronous_commit = on")
	statements.Queue(m.pool.SQL(`INSERT INTO {accounts}.audit (at, user_id, event, changed_by)
		SELECT at, id, 'UserErased', '' FROM unnest($1::text[], $2::timestamptz[]) erased (id, at)
		WHERE NOT EXISTS (SELECT FROM {accounts}.audit WHERE user_id = erased.id AND event = 'UserErased')`),
		ids, times)
	statements.Queue(m.pool.SQL(deleteErasedSQL))
	return m.tx.SendBatch(ctx, &statements).Close()
}

func (m *merger) add(ctx context.Context, batch Batch) error {
	var statements pgx.Batch
	for _, change := range batch.Audit {
		statements.Queue(m.pool.SQL(`INSERT INTO {accounts}.audit (at, user_id, event, changed_by) SELECT $1, $2, $3, $4
			WHERE NOT EXISTS (SELECT FROM {accounts}.audit WHERE at = $1 AND user_id = $2 AND event = $3)`),
			change.At, change.User, change.Event, change.ChangedBy)
	}

	for _, skipped := range batch.SkippedImports {
		statements.Queue(m.pool.SQL(skipImportSQL), skipped.ID, skipped.User)
	}

	for _, saved := range batch.Users {
		if err := m.queueUser(&statements, saved); err != nil {
			return err
		}
	}

	return m.tx.SendBatch(ctx, &statements).Close()
}

// mergeUserSQL writes a user, and with $5 also the outbox. It removes the tokens of mailed links, because they may have
// been used since the backup.
const mergeUserSQL = `WITH
	erased AS (SELECT FROM {accounts}.audit WHERE user_id = $1 AND event = 'UserErased'),
	written AS (
		INSERT INTO {accounts}.users AS present (id, version, changed_at, state)
		SELECT $1, $2, $3, $4::jsonb - 'passwordResets' - 'emailChange'
		WHERE NOT EXISTS (SELECT FROM erased)
			AND NOT EXISTS (SELECT FROM {accounts}.users WHERE email = $4::jsonb->>'email' AND id <> $1)
		ON CONFLICT (id) DO UPDATE
		SET version = excluded.version, changed_at = excluded.changed_at, state = excluded.state
		WHERE present.changed_at < excluded.changed_at
		RETURNING id),
	unpublished AS (
		INSERT INTO {accounts}.outbox (user_id, version, roles, erased) SELECT id, $6, $7, false FROM written WHERE $5
		ON CONFLICT (user_id) DO UPDATE SET version = excluded.version, roles = excluded.roles)
	SELECT EXISTS (SELECT FROM written), EXISTS (SELECT FROM erased),
		EXISTS (SELECT FROM {accounts}.users WHERE id = $1)`

func (m *merger) queueUser(statements *pgx.Batch, saved SavedUser) (err error) {
	state := &userv1.UserState{}
	if err := decodeState(saved.State, state); err != nil {
		return err
	}

	version := publishedVersion(saved.Version, saved.ChangedAt)
	roles := append([]string{}, state.GetRoles()...)
	logged, isLogged := m.logged[saved.ID]
	isPublished := isLogged && slices.Equal(logged.Roles, slices.Sorted(slices.Values(roles)))
	if !isPublished && logged.Version > version { // The roles have changed since the backup.
		isPublished = true
		state = user.Aggregate.Evolve(state, &userv1.RolesSet{Roles: logged.Roles})
		if saved.State, err = protojson.Marshal(state); err != nil {
			return err
		}
	}

	statements.Queue(m.pool.SQL(mergeUserSQL),
		saved.ID, saved.Version, saved.ChangedAt, saved.State, !isPublished, version, roles,
	).QueryRow(func(row pgx.Row) error {
		var isWritten, isErased, existed bool
		err := row.Scan(&isWritten, &isErased, &existed)
		switch {
		case isWritten:
			m.Restored++
		case isErased:
			m.Erased++
		case existed:
			m.Kept++
		default:
			m.Displaced = append(m.Displaced, saved.ID)
		}

		return err
	})
	return nil
}

// finish applies the erasures of the backup, and ends all sessions. It puts the erasures that the log lacks into the
// outbox, so that the personal data in the restored events is erased again.
func (m *merger) finish(ctx context.Context) error {
	// CollectRows returns the error of Query.
	rows, _ := m.tx.Query(ctx, m.pool.SQL("SELECT DISTINCT user_id FROM {accounts}.audit WHERE event = 'UserErased'"))
	erased, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return err
	}

	unpublished := slices.DeleteFunc(erased, func(id string) bool { return !m.logged[id].ErasedAt.IsZero() })
	var statements pgx.Batch
	statements.Queue(m.pool.SQL(`INSERT INTO {accounts}.outbox (user_id, version, roles, erased)
		SELECT unnest($1::text[]), $2, '{}', true
		ON CONFLICT (user_id) DO UPDATE SET version = excluded.version, roles = '{}', erased = true`),
		unpublished, publishedVersion(1, m.decisionTime(time.Now(), time.Time{})))
	statements.Queue(m.pool.SQL(deleteErasedSQL))
	statements.Queue(m.pool.SQL("DELETE FROM {accounts}.sessions"))
	return m.tx.SendBatch(ctx, &statements).Close()
}
