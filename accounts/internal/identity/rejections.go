package identity

import (
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// The codes of rejections that are handled here. The packages below accounts/internal/domain document them, and
// accounts/internal/accountdb.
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

// retryAfter returns the waiting time in the rejection's message.
func retryAfter(err error) time.Duration {
	var seconds int64
	if r, ok := errors.AsType[*event.Rejection](err); ok {
		if n, _ := fmt.Sscanf(r.Message, "too many attempts; try again in %d s", &seconds); n == 1 && seconds > 0 {
			return time.Duration(seconds) * time.Second
		}
	}

	return time.Second
}
