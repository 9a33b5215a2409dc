package identity

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/event"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// Receipt proves that, and when, a user was erased. Only the ID remains, in the log and in the audit.
type Receipt struct {
	User     string    `json:"user"`
	ErasedAt time.Time `json:"erasedAt"`
	// Again reports that the user had already been erased.
	Again bool `json:"again"`
}

// forgetUser handles POST /v1/users/{id}/forget.
func (s *Service) forgetUser(c *call) error {
	id := c.r.PathValue("id")
	if event.CheckStreamID(id) != nil {
		return userNotFound()
	}

	r, err := s.Forget(c.ctx, id)
	if err != nil {
		return adminError(err)
	}

	s.logAdminAction(c, "forgotten", id)
	return c.writeJSON(http.StatusOK, r)
}

// forgetMe handles DELETE /v1/me.
func (s *Service) forgetMe(c *call) error {
	user := c.caller.User
	row, err := s.cfg.Accounts.Users.Do(c.ctx, user, &userv1.ForgetUser{Authentication: c.caller.authentication()})
	if err != nil {
		return err
	}

	s.cfg.Logger.Info("user erased at their own request", "user", user, "session", c.caller.Session)
	s.notifyFormerAddress(c.caller.user.GetEmail(), mail.AccountDeleted)
	// nobody could repeat the request, because the account is gone; Run tells Kafka later
	if err := s.publishChanges(c.ctx, user); err != nil {
		s.cfg.Logger.Warn("an erasure has no receipt yet, because Kafka does not know it", "user", user, "error", err)
		return c.writeAccepted()
	}

	return c.writeJSON(http.StatusOK, Receipt{User: user, ErasedAt: row.At})
}

// Forget erases a user, with all sessions. It returns when Kafka knows it, too, from where it is repeated if a backup
// is restored. After an error that wraps event.ErrUnavailable, call it again. If there never was such a user, the error
// is an *event.Rejection with user_not_found.
func (s *Service) Forget(ctx context.Context, user string) (Receipt, error) {
	row, err := s.cfg.Accounts.Users.Do(ctx, user, &userv1.ForgetUser{})
	r := Receipt{User: user, ErasedAt: row.At}
	if rejectionCode(err) == codeUserNotFound {
		at, unknown := s.cfg.Accounts.ErasedAt(ctx, user)
		switch {
		case unknown == nil:
			r.ErasedAt = at
			r.Again = true
			err = nil
		case !errors.Is(unknown, event.ErrNotFound):
			err = unknown
		}
	}

	if err != nil {
		return Receipt{}, err
	}

	return r, s.publishChanges(ctx, user)
}
