package accountdb

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
)

const (
	// A notice that was not sent is due again after as long as it has existed, within these limits. The lower limit
	// must exceed the time that a process has to send it.
	minNoticeDelay, maxNoticeDelay = time.Minute, 15 * time.Minute
	// noticeRetention outlasts a weekend. It is limited because a notice can contain the address of a deleted account.
	noticeRetention = 72 * time.Hour
)

// Notice is a mail that tells a user about a change of the account.
type Notice struct {
	ID   int64
	Kind mail.Kind
	To   mail.Recipient
}

// queueNotices queues the statements that store the notices of a command. They go to the address that the user had
// before the command, because a new address may be that of an attacker.
func queueNotices(
	batch *pgx.Batch, id string, at time.Time, before *userv1.UserState, command proto.Message, events []proto.Message,
) {
	for _, change := range events {
		if kind := noticeOf(command, change); kind != "" {
			batch.Queue(`INSERT INTO {accounts}.notices (user_id, kind, address, language, created_at)
				VALUES ($1, $2, $3, $4, $5)`,
				id, string(kind), before.GetEmail(), before.GetLanguage(), at)
		}
	}
}

// noticeOf returns the kind of notice that an event of a command causes, or "".
func noticeOf(command, change proto.Message) mail.Kind {
	switch change := change.(type) {
	case *userv1.PasswordChanged:
		return mail.PasswordChanged
	case *userv1.PasswordReset:
		return mail.PasswordReplaced
	case *userv1.TotpActivated:
		return mail.SecondFactorSetUp
	case *userv1.TotpRemoved:
		return mail.SecondFactorRemoved
	case *userv1.RecoveryCodesReplaced:
		return mail.RecoveryCodesReplaced
	case *userv1.EmailChanged:
		return mail.AddressChanged
	case *userv1.AttemptSucceeded:
		if len(change.GetRecoveryCode()) > 0 {
			return mail.RecoveryCodeUsed
		}
	case *userv1.UserErased:
		// An operator's command has no authentication.
		if forget, _ := command.(*userv1.ForgetUser); forget.GetAuthentication() != nil {
			return mail.AccountDeleted
		}
	}

	return ""
}

// LeaseNotice returns a notice that is due, new ones first, and postpones it. So no other process sends it at the same
// time, and it is sent again unless the caller deletes it. ok is false if no notice is due. Kinds that a later release
// has added are left to that release.
func (s *Store) LeaseNotice(ctx context.Context) (notice Notice, ok bool, err error) {
	err = s.pool.QueryRow(ctx, `
		UPDATE {accounts}.notices
		SET due_at = $1::timestamptz + least(greatest($1::timestamptz - created_at, $2::interval), $3::interval)
		WHERE id = (
			SELECT id FROM {accounts}.notices WHERE due_at <= $1 AND kind = ANY ($4)
			ORDER BY due_at, id LIMIT 1 FOR UPDATE SKIP LOCKED)
		RETURNING id, kind, address, language`,
		s.decisionTime(time.Now(), time.Time{}), minNoticeDelay, maxNoticeDelay, mail.Kinds(),
	).Scan(&notice.ID, &notice.Kind, &notice.To.Address, &notice.To.Language)
	if errors.Is(err, pgx.ErrNoRows) {
		return Notice{}, false, nil
	}

	return notice, err == nil, classifyError(err)
}

// DeleteNotice deletes a notice that needs no further attempt.
func (s *Store) DeleteNotice(ctx context.Context, id int64) error {
	_, err := s.exec(ctx, "DELETE FROM {accounts}.notices WHERE id = $1", id)
	return classifyError(err)
}

// DeleteNoticesOf deletes all unsent notices of a user.
func (s *Store) DeleteNoticesOf(ctx context.Context, userID string) error {
	_, err := s.exec(ctx, "DELETE FROM {accounts}.notices WHERE user_id = $1", userID)
	return classifyError(err)
}
