package identity

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/schemas"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/user/v1"
)

// ServiceName is the principal that signs identity's commands: "service:identity".
const ServiceName = "identity"

const (
	// publishInterval is how often changes are sent that could not be sent at once, tidyEvery how often rows are
	// deleted that are no longer needed.
	publishInterval, cleanupInterval = 10 * time.Second, time.Hour
	// maxPublishFailures is how many changes may fail to be sent before the others wait, too.
	maxPublishFailures = 10
)

// publishChanges tells Kafka about a user's changes, or about those of all users if the ID is empty. The error wraps
// event.ErrUnavailable if Kafka may not know all of them.
func (s *Service) publishChanges(ctx context.Context, user string) error {
	pending, err := s.cfg.Accounts.Pending(ctx, user)
	if err != nil {
		return err
	}

	var missed []error
	for _, c := range pending {
		if err := s.publishChange(ctx, c); err != nil {
			missed = append(missed, err)
			if len(missed) == maxPublishFailures {
				break
			}
		}
	}

	return errors.Join(missed...)
}

// publishChangesLater is announce after the answer. If it fails, Run tries again.
func (s *Service) publishChangesLater(user string) {
	s.runLater("tell Kafka about user "+user, func(ctx context.Context) error { return s.publishChanges(ctx, user) })
}

// publishChange sends a change as a command whose ID is always the same. So it counts once, however often it is sent.
func (s *Service) publishChange(ctx context.Context, c accountdb.Change) error {
	body := &userv1.RecordUser{AccountVersion: c.Version, Roles: c.Roles, Erased: c.Erased}
	data, err := schemas.Marshal(body)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout/2)
	defer cancel()
	id := fmt.Sprintf("%s-%d", c.User, c.Version)
	if c.Erased { // after a restore of the accounts, another change may have had this version
		id += "-erased"
	}

	command := event.Command{ID: id, Type: schemas.Name(body), Stream: event.StreamID(c.User)}
	switch o, err := s.cfg.Commands.Do(ctx, command, "user", schemas.ContentTypeProtobuf, data); {
	case err != nil:
		return fmt.Errorf("%w: record user %s: %w", event.ErrUnavailable, c.User, err)
	case o.Kind != event.Accepted:
		return fmt.Errorf("%w: record user %s: the outcome is %s: %s: %s; it needs identity's signing keys, and a "+
			"policy that permits %s to Service::%q",
			event.ErrConfig, c.User, o.Kind, o.Code, o.Message, command.Type, ServiceName)
	}

	return s.cfg.Accounts.MarkSent(ctx, c)
}

// runMaintenance announces changes and tidies up until the context ends.
func (s *Service) runMaintenance(ctx context.Context) {
	var tidied time.Time
	for ctx.Err() == nil {
		if err := s.publishChanges(ctx, ""); err != nil && ctx.Err() == nil {
			s.cfg.Logger.Warn("Kafka does not know all changes of users; they will be sent again", "error", err)
		}

		if time.Since(tidied) >= cleanupInterval {
			if err := s.cleanUp(ctx); err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("cannot tidy up the accounts; this will be retried", "error", err)
			} else {
				tidied = time.Now()
			}
		}

		_ = backoff.Sleep(ctx, publishInterval) // the loop sees the end of ctx
	}
}

// cleanUp deletes rows that are no longer needed, and encrypts the seeds of second factors with the current key.
func (s *Service) cleanUp(ctx context.Context) error {
	if err := s.cfg.Accounts.Prune(ctx); err != nil {
		return err
	}

	ids := s.keys.seeds.IDs()
	n, err := s.cfg.Accounts.ReencryptSeeds(ctx, ids[0], func(user, sealed string) string {
		seed, ok := s.openSeed(user, sealed)
		if !ok {
			s.cfg.Logger.Error("the key of a second factor is not configured, so its user cannot log in; cqrsflow "+
				"user reset-factor removes the factor", "user", user)
			return ""
		}

		return s.sealSeed(user, seed)
	})
	if n > 0 || len(ids) > 1 && err == nil {
		s.cfg.Logger.Info("the current key encrypts all second factors",
			"current", ids[0], "unused", ids[1:], "changed", n)
	}

	return err
}
