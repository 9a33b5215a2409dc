package identity

import (
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

var invalidLanguageField = event.FieldError{Field: "language", Message: "must be a language tag such as de or pt-BR"}

// requestedLanguage returns the language that the request's Accept-Language header prefers, or "".
func (s *Service) requestedLanguage(c *call) string {
	return s.cfg.Templates.Negotiate(c.r.Header.Get("Accept-Language"))
}

// setLanguage handles POST /v1/me/language.
func (s *Service) setLanguage(c *call) error {
	var in LanguageForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	language, ok := mail.ParseLanguage(in.Language)
	if !ok {
		return invalidRequest(invalidLanguageField)
	}

	if _, err := s.cfg.Accounts.Users.Do(c.ctx, c.caller.User, &userv1.SetLanguage{Language: language}); err != nil {
		return err
	}

	return c.writeNoContent()
}
