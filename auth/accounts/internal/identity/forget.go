package identity

import (
	"context"
	"errors"
	"net/http"
	"time"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// Receipt confirms that a user was erased, and when.
type Receipt struct {
	User     string    `json:"user"`
	ErasedAt time.Time `json:"erasedAt"`
	// Again reports that the user had already been erased.
	Again bool `json:"again"`
	// Remains is only for operators, because users cannot act on these places.
	Remains []Remainder `json:"remains,omitempty" doc:"The places that can still have data of the user. Absent if users delete their own accounts."`
}

// Remainder is a place in which data of an erased user can still exist.
type Remainder struct {
	Place       string `json:"place" doc:"The kind of place."`
	Description string `json:"description" doc:"What remains, and what removes it."`
}

var remainders = []Remainder{
	{"user-id", "The user's ID and former roles stay in the events, and the ID in the audit table of the accounts."},
	{
		"streams", "The application's streams and read models can have data of the user. If its events have personal " +
			"fields, the role api erases the subject with the user's ID next; `cqrsflow personal-data erase` " +
			"returns the receipt of that erasure. Data in other fields stays.",
	},
	{"accounts-file", "The accounts file has the account until the next backup. Your copies of older files keep it."},
	{"postgres-files", "PostgreSQL's files, write-ahead log and backups have the account until they are replaced."},
	{"mails", "The mails that were sent to the user can be on your SMTP server."},
	{"logs", "The roles' logs have the user's ID. Those of your proxies can have IP addresses."},
}

// forgetUser handles POST /v1/users/{id}/forget.
func (s *Service) forgetUser(c *call) error {
	var receipt Receipt
	err := s.performOnUser(c, "user forget", "", func(ctx context.Context, id string) (err error) {
		receipt, err = s.Forget(ctx, id)
		return err
	})
	if err != nil {
		return err
	}

	receipt.Remains = remainders
	return c.writeJSON(http.StatusOK, receipt)
}

// forgetMe handles DELETE /v1/me.
func (s *Service) forgetMe(c *call) error {
	user := c.caller.User
	row, err := s.cfg.Accounts.Users.Do(c.ctx, user, &userv1.ForgetUser{Authentication: c.caller.authentication()})
	if err != nil {
		return err
	}

	s.cfg.Logger.Info("user erased at their own request", "user", user, "session", c.caller.Session)
	// The account is gone, so the client could not retry after an error. If publishing fails here, Service.Run
	// publishes the erasure later.
	if err := s.publishChanges(c.ctx, user); err != nil {
		s.cfg.Logger.Warn("an erasure has no receipt yet, because it has not reached Kafka", "user", user, "error", err)
		return c.writeAccepted()
	}

	return c.writeJSON(http.StatusOK, Receipt{User: user, ErasedAt: row.At})
}

// Forget erases a user and all sessions of the user. It returns after the erasure has also been recorded in Kafka. If a
// database backup is restored later, that record erases the user again. After an error that wraps event.ErrUnavailable,
// call Forget again. If the user never existed, the error is an *event.Rejection with user_not_found.
func (s *Service) Forget(ctx context.Context, user string) (Receipt, error) {
	receipt, err := s.erase(ctx, user)
	if err != nil {
		return Receipt{}, err
	}

	// Unsent notices contain the address. forgetMe keeps them, because its caller may have stolen the account.
	if err := s.cfg.Accounts.DeleteNoticesOf(ctx, user); err != nil {
		return Receipt{}, err
	}

	return receipt, s.publishChanges(ctx, user)
}

// erase deletes a user from the database. If the user was erased earlier, it returns the receipt of that erasure.
func (s *Service) erase(ctx context.Context, user string) (Receipt, error) {
	row, err := s.cfg.Accounts.Users.Do(ctx, user, &userv1.ForgetUser{})
	if err == nil {
		return Receipt{User: user, ErasedAt: row.At}, nil
	}
	if rejectionCode(err) != codeUserNotFound {
		return Receipt{}, err
	}

	erasedAt, lookupErr := s.cfg.Accounts.ErasedAt(ctx, user)
	if errors.Is(lookupErr, event.ErrNotFound) {
		return Receipt{}, err // The user never existed.
	}
	if lookupErr != nil {
		return Receipt{}, lookupErr
	}

	return Receipt{User: user, ErasedAt: erasedAt, Again: true}, nil
}
