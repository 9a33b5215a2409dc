package identity

import (
	"context"

	"github.com/cqrsflow/cqrsflow/accounts/internal/mail"
)

// Routes returns the methods and paths that are served.
func Routes() (out []string) {
	for _, r := range (&Service{}).table() {
		out = append(out, r.method+" "+r.path)
	}

	return out
}

// Tidy calls tidy, as Run does at its start and every hour.
func (s *Service) Tidy(ctx context.Context) error { return s.tidy(ctx) }

// Announce tells Kafka about all changes, as Run does every ten seconds.
func (s *Service) Announce(ctx context.Context) error { return s.announce(ctx, "") }

// Reset returns the mail of a password reset that was requested for an address before then was called.
func (s *Service) Reset(ctx context.Context, email string, then func()) (mail.Message, error) {
	who, err := s.find(ctx, email)
	if err != nil {
		return mail.Message{}, err
	}

	then()
	return s.reset(ctx, who, nil)
}

// NormaliseEmail is normaliseEmail.
var NormaliseEmail = normaliseEmail
