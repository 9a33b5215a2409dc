package accountdb

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// actorKey is the context key under which WithActor stores the actor.
type actorKey struct{}

// WithActor returns a context whose changes are attributed to actor in the audit table. The actor is a user's ID, or
// the name that an operator has claimed.
func WithActor(ctx context.Context, actor string) context.Context {
	return context.WithValue(ctx, actorKey{}, actor)
}

// queueAuditAndOutbox queues the statements that record a change in the tables audit and outbox. Login attempts and
// token refreshes appear only in the application's log output, because any client on the internet can cause an
// unlimited number of them.
func queueAuditAndOutbox(
	ctx context.Context,
	batch *pgx.Batch,
	id string,
	version int64,
	at time.Time,
	state proto.Message,
	events []proto.Message,
) {
	actor, _ := ctx.Value(actorKey{}).(string)
	for _, change := range events {
		userID, sessionID := id, ""
		switch change := change.(type) {
		case *userv1.UserRegistered, *userv1.RolesSet, *userv1.UserErased:
			_, erased := change.(*userv1.UserErased)
			roles := append([]string{}, state.(*userv1.UserState).GetRoles()...)
			batch.Queue(`INSERT INTO {accounts}.outbox (user_id, version, roles, erased) VALUES ($1, $2, $3, $4)
				ON CONFLICT (user_id) DO UPDATE
				SET version = excluded.version, roles = excluded.roles, erased = excluded.erased`,
				id, publishedVersion(version, at), roles, erased)
		case *userv1.PasswordRehashed, *userv1.PasswordChanged, *userv1.PasswordResetRequested, *userv1.PasswordReset,
			*userv1.TotpEnrolmentBegun,
			*userv1.TotpActivated, *userv1.TotpRemoved, *userv1.RecoveryCodesReplaced, *userv1.DeviceRemembered,
			*userv1.UserLocked, *userv1.UserUnlocked,
			*userv1.UserRenamed, *userv1.LanguageSet, *userv1.EmailChangeRequested, *userv1.EmailChanged:
			// These events are audited, but not published.
		case *sessionv1.SessionStarted:
			userID = change.GetUser()
			sessionID = id
		case *sessionv1.SessionRevoked:
			userID = change.GetUser()
			sessionID = id
		default:
			continue
		}

		batch.Queue(`INSERT INTO {accounts}.audit (at, user_id, session_id, event, changed_by)
			VALUES ($1, $2, nullif($3, ''), $4, $5)`,
			at, userID, sessionID, string(change.ProtoReflect().Descriptor().Name()), actor)
	}
}

// publishedVersion returns the number by which the log orders the changes of an account. A restore or a failover can
// set the row's version back, and the log would then ignore new changes, so the time is added. The time of a row never
// decreases, so the sum grows with each change.
func publishedVersion(rowVersion int64, changedAt time.Time) int64 {
	return rowVersion + changedAt.UnixMicro()
}

// Change is a change of a user that has not been published to Kafka yet.
type Change struct {
	User    string
	Version int64
	Roles   []string
	Erased  bool
}

// Pending returns at most 100 unpublished changes of one user or, if id is empty, of all users.
func (s *Store) Pending(ctx context.Context, id string) ([]Change, error) {
	// CollectRows returns the error of Query.
	rows, _ := s.pool.Query(ctx,
		`SELECT user_id, version, roles, erased FROM {accounts}.outbox WHERE $1 IN ('', user_id) LIMIT 100`, id)
	out, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Change])
	return out, classifyError(err)
}

// MarkSent removes a published change from the outbox, unless the user has changed again in the meantime.
func (s *Store) MarkSent(ctx context.Context, c Change) error {
	_, err := s.exec(ctx, `DELETE FROM {accounts}.outbox WHERE user_id = $1 AND version = $2`, c.User, c.Version)
	return classifyError(err)
}

// ErasedAt returns when a user was erased, or event.ErrNotFound.
func (s *Store) ErasedAt(ctx context.Context, id string) (at time.Time, err error) {
	// CollectRows returns the error of Query.
	rows, _ := s.pool.Query(ctx, `SELECT at FROM {accounts}.audit WHERE user_id = $1 AND event = 'UserErased'`, id)
	found, err := pgx.CollectRows(rows, pgx.RowTo[time.Time])
	switch {
	case err != nil:
		return at, classifyError(err)
	case len(found) == 0:
		return at, fmt.Errorf("%w: the erasure of user %s", event.ErrNotFound, id)
	}

	return found[0].UTC(), nil
}
