package identity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	"github.com/cqrsflow/cqrsflow/event"
)

const (
	// MaxImportBatch is the maximum number of users in an ImportRequest.
	MaxImportBatch = 200
	// MaxImportLine is the maximum size of the JSON form of one user, in bytes.
	MaxImportLine = 8 << 10
	// importPublishers is the number of imported users that are published to Kafka concurrently.
	importPublishers = 50
)

// ImportRequest is a batch of users, each in the form that ParseImportedUser reads.
type ImportRequest struct {
	Users []json.RawMessage `json:"users"`
}

// ImportResponse has a result for each user of an ImportRequest, in the same order.
type ImportResponse struct {
	Results []ImportResult `json:"results"`
}

// ImportResult is what has happened to one user.
type ImportResult struct {
	// ID identifies the new account, or the account that has prevented the import.
	ID string `json:"id"`
	// Status is ImportCreated, ImportExists or ImportErased.
	Status string `json:"status"`
}

// The values of ImportResult.Status.
const (
	ImportCreated = "created"
	// ImportExists means that an account already has the address or the ID. That account is unchanged.
	ImportExists = "exists"
	// ImportErased means that the user has been erased since an earlier import, and was not created again.
	ImportErased = "erased"
)

// importUsers handles POST /users/import on the operations port. If any user is invalid, it imports none. Each account
// is created in one transaction and existing accounts are skipped, so the request can be repeated after any error.
func (s *Service) importUsers(c *call) error {
	var in ImportRequest
	if err := c.readJSONUpTo((MaxImportBatch+1)*MaxImportLine, &in); err != nil {
		return err
	}
	if len(in.Users) > MaxImportBatch {
		message := fmt.Sprintf("must have at most %d items", MaxImportBatch)
		return invalidRequest(event.FieldError{Field: "users", Message: message})
	}

	users := make([]ImportedUser, len(in.Users))
	for i, data := range in.Users {
		var err error
		if users[i], err = ParseImportedUser(data, s.cfg.Roles); err != nil {
			return invalidRequest(event.FieldError{Field: fmt.Sprintf("users[%d]", i), Message: err.Error()})
		}
	}

	var results []ImportResult
	err := s.perform(c, "user import", fmt.Sprintf("of %d users", len(users)), func(ctx context.Context) error {
		for _, imported := range users {
			result, err := s.importUser(ctx, imported)
			if err != nil {
				return err
			}

			results = append(results, result)
		}

		return nil
	})
	if err != nil {
		return err
	}

	s.publishImported(c.ctx, results)
	return c.writeJSON(http.StatusOK, ImportResponse{Results: results})
}

// importUser creates an account, unless it exists or has been erased.
func (s *Service) importUser(ctx context.Context, imported ImportedUser) (ImportResult, error) {
	id, err := s.cfg.Accounts.UserOfImport(ctx, imported.ID)
	if err != nil {
		return ImportResult{}, err
	}

	// The row is read first, so that a concurrent erasure is found by one of the two queries.
	row, err := s.cfg.Accounts.Users.Get(ctx, id)
	if err != nil || row.Version > 0 {
		return ImportResult{ID: id, Status: ImportExists}, err
	}

	if _, err := s.cfg.Accounts.ErasedAt(ctx, id); !errors.Is(err, event.ErrNotFound) {
		return ImportResult{ID: id, Status: ImportErased}, err
	}

	// PostgreSQL would also reject a duplicate address, but would write that address into its log.
	owner, err := s.findAccount(ctx, imported.Email())
	if err != nil {
		return ImportResult{}, err
	}
	if owner.exists {
		return ImportResult{ID: owner.id, Status: ImportExists}, s.cfg.Accounts.SkipImport(ctx, imported.ID, owner.id)
	}

	_, err = s.cfg.Accounts.Users.Do(ctx, id, imported.command)
	if code := rejectionCode(err); code == user.CodeAlreadyRegistered || code == codeEmailClaimed {
		return s.importUser(ctx, imported) // A concurrent request has just taken the ID or the address.
	}

	return ImportResult{ID: id, Status: ImportCreated}, err
}

// publishImported publishes the new users to Kafka. It does so before the response, because background tasks for a
// large import would take the slots that logins need. If it fails, Run publishes the users later.
func (s *Service) publishImported(ctx context.Context, results []ImportResult) {
	publishing, ctx := errgroup.WithContext(ctx)
	publishing.SetLimit(importPublishers)
	for _, result := range results {
		if result.Status == ImportCreated {
			publishing.Go(func() error { return s.publishChanges(ctx, result.ID) })
		}
	}

	if err := publishing.Wait(); err != nil {
		s.cfg.Logger.Warn("cannot publish all imported users to Kafka; this will be retried", "error", err)
	}
}
