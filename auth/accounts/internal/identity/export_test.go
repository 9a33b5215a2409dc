//go:build integration || full

package identity

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
)

// CleanUp calls cleanUp, as Run does at its start and every hour.
func (s *Service) CleanUp(ctx context.Context) error { return s.cleanUp(ctx) }

// UpdatePadding measures the imported hashes, as Run does every ten seconds.
func (s *Service) UpdatePadding(ctx context.Context) error {
	return s.updatePadding(ctx, map[string]time.Duration{})
}

// PublishChanges publishes all pending changes, as Run does every ten seconds.
func (s *Service) PublishChanges(ctx context.Context) error { return s.publishChanges(ctx, "") }

// Reset looks up the account of an address, calls then, and returns the mail that resets the account's password.
func (s *Service) Reset(ctx context.Context, email string, then func()) (mail.Message, error) {
	who, err := s.findAccount(ctx, email)
	if err != nil {
		return mail.Message{}, err
	}

	then()
	return s.prepareResetMail(ctx, who, nil)
}

// NormaliseEmail exports normaliseEmail for tests.
var NormaliseEmail = normaliseEmail
