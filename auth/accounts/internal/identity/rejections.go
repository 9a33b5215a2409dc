package identity

import (
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// The rejection codes that this package handles. They are documented in auth/accounts/internal/accountdb and in the
// packages below auth/accounts/internal/domain.
const (
	codeTooManyAttempts   = "too_many_attempts"
	codeUserNotFound      = "user_not_found"
	codeUserLocked        = "user_locked"
	codeEmailClaimed      = "email_claimed"
	codeMailSentRecently  = "mail_sent_recently"
	codeCredentialChanged = "credential_changed"
	codeSessionNotFound   = "session_not_found"
)

// rejectionCode returns the code of a rejection, or "" for any other error and for nil.
func rejectionCode(err error) string {
	if r, ok := errors.AsType[*event.Rejection](err); ok {
		return r.Code
	}

	return ""
}

// retryAfter returns the delay that the message of a too_many_attempts rejection states. The default is one second.
func retryAfter(err error) time.Duration {
	rejection, ok := errors.AsType[*event.Rejection](err)
	if !ok {
		return time.Second
	}

	var seconds int64
	parsed, _ := fmt.Sscanf(rejection.Message, "too many attempts; try again in %d s", &seconds)
	if parsed != 1 || seconds <= 0 {
		return time.Second
	}

	return time.Duration(seconds) * time.Second
}
