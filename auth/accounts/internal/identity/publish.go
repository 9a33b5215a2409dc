package identity

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/user/v1"
)

// ServiceName is the name under which this service signs its commands. The principal is "service:identity".
const ServiceName = "identity"

const (
	// publishInterval is the time between retries of changes that could not be published immediately.
	publishInterval = 10 * time.Second
	// cleanupInterval is the time between deletions of obsolete rows.
	cleanupInterval = time.Hour
	// maxPublishFailures is the number of failed changes after which the remaining changes wait for the next retry.
	maxPublishFailures = 10
)

// publishChanges publishes the pending changes of a user to Kafka, or the changes of all users if the ID is empty. The
// error wraps event.ErrUnavailable if some changes may not have reached Kafka.
func (s *Service) publishChanges(ctx context.Context, user string) error {
	pending, err := s.cfg.Accounts.Pending(ctx, user)
	if err != nil {
		return err
	}

	var failures []error
	for _, change := range pending {
		if err := s.publishChange(ctx, change); err != nil {
			failures = append(failures, err)
			if len(failures) == maxPublishFailures {
				break
			}
		}
	}

	return errors.Join(failures...)
}

// publishChangesLater calls publishChanges after the response. If that fails, Run retries.
func (s *Service) publishChangesLater(user string) {
	s.runLater("publish the changes of user "+user, func(ctx context.Context) error {
		return s.publishChanges(ctx, user)
	})
}

// publishChange sends a change as a command with a deterministic ID, so that repeated sends are deduplicated.
func (s *Service) publishChange(ctx context.Context, change accountdb.Change) error {
	body := &userv1.RecordUser{AccountVersion: change.Version, Roles: change.Roles, Erased: change.Erased}
	data, err := codec.Marshal(body)
	if err != nil {
		return err
	}

	// Use only half of the request timeout, so that a request that waits for this call still has time to respond.
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout/2)
	defer cancel()
	id := fmt.Sprintf("%s-%d", change.User, change.Version)
	if change.Erased {
		// After the accounts were restored from a backup, another change may already have used this version.
		id += "-erased"
	}

	command := wire.Command{ID: id, Type: codec.Name(body), Stream: event.StreamID(change.User)}
	outcome, err := s.cfg.Commands.Do(ctx, command, "user", codec.ContentTypeProtobuf, data)
	switch {
	case err != nil:
		return fmt.Errorf("%w: record user %s: %w", event.ErrUnavailable, change.User, err)
	case outcome.IsReleaseMismatch():
		return fmt.Errorf("record user %s: %w", change.User, outcome.MismatchError())
	case outcome.Kind != event.Accepted:
		return fmt.Errorf("%w: record user %s: the outcome is %s: %s: %s; it needs identity's signing keys, and a "+
			"policy that permits %s to Service::%q",
			event.ErrConfig, change.User, outcome.Kind, outcome.Code, outcome.Explanation(), command.Type, ServiceName)
	}

	return s.cfg.Accounts.MarkSent(ctx, change)
}

// Run publishes pending changes to Kafka, sends notices, repairs restored tables, deletes obsolete rows and measures
// imported hashes until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.maintainPadding(ctx) })
	running.Go(func() { s.sendNotices(ctx) })
	running.Go(func() { s.watchForRestores(ctx) })

	var lastCleanup time.Time
	for ctx.Err() == nil {
		if err := s.publishChanges(ctx, ""); err != nil && ctx.Err() == nil {
			s.cfg.Logger.Warn("cannot publish all user changes to Kafka; this will be retried", "error", err)
		}

		if time.Since(lastCleanup) >= cleanupInterval {
			if err := s.cleanUp(ctx); err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("cannot clean up the accounts; this will be retried", "error", err)
			} else {
				lastCleanup = time.Now()
			}
		}

		_ = backoff.Sleep(ctx, publishInterval) // The loop condition handles the end of ctx.
	}

	return nil
}

// cleanUp deletes rows that are no longer needed, and encrypts the seeds of second factors with the current key.
func (s *Service) cleanUp(ctx context.Context) error {
	if err := s.cfg.Accounts.Prune(ctx); err != nil {
		return err
	}

	keyIDs := s.keys.seeds.IDs() // The current key is first.
	allReadable := true
	reencrypted, err := s.cfg.Accounts.ReencryptSeeds(ctx, keyIDs[0], func(user, sealed string) string {
		seed, ok := s.openSeed(user, sealed)
		if !ok {
			s.cfg.Logger.Error("the key of a second factor is not configured, so its user cannot log in; cqrsflow "+
				"user reset-factor removes the factor", "user", user)
			allReadable = false
			return ""
		}

		return s.sealSeed(user, seed)
	})
	if err != nil {
		return err
	}

	// Operators wait for this message before they remove an old key. Until keepOlderFor has passed, links in mails and
	// the refresh tokens of idle clients still need that key.
	if allReadable && (reencrypted > 0 || len(keyIDs) > 1) {
		s.cfg.Logger.Info("the current key encrypts all second factors",
			"current", keyIDs[0], "older", keyIDs[1:], "changed", reencrypted,
			"keepOlderFor", max(s.cfg.SessionIdle, mail.ConfirmationLifetime).String())
	}

	return nil
}
