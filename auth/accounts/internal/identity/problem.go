package identity

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/password"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// problem is an error in the form that is sent to clients (problem details, RFC 9457).
type problem = httpserver.Problem

var newProblem = httpserver.NewProblem

// invalidRequest reports fields that were decoded but have invalid values.
func invalidRequest(errs ...event.FieldError) *problem {
	return newProblem(http.StatusUnprocessableEntity, "invalid_request", "Invalid request",
		"Fields of the request are invalid; errors lists them.", errs...)
}

// passwordRejected reports that the new password in the given request field violates the password policy.
func passwordRejected(field string, r *password.Rejection) *problem {
	return newProblem(http.StatusUnprocessableEntity, r.Code, "Password rejected",
		"The password was rejected: "+r.Message+".", event.FieldError{Field: field, Message: r.Message})
}

// invalidCredentials reports a failed login without revealing why it failed.
func invalidCredentials() *problem {
	return newProblem(http.StatusUnauthorized, "invalid_credentials", "Invalid credentials",
		"The e-mail address or the password is wrong.")
}

// invalidCode reports a wrong second factor during a login.
func invalidCode() *problem {
	return newProblem(http.StatusUnauthorized, "invalid_credentials", "Invalid credentials",
		"The code is wrong, or has already been used.")
}

func invalidChallenge() *problem {
	return newProblem(http.StatusUnauthorized, "challenge_invalid", "Challenge invalid",
		"The challenge is no longer valid; log in again.")
}

func invalidRefresh() *problem {
	return newProblem(http.StatusUnauthorized, "refresh_token_invalid", "Refresh token invalid",
		"The refresh token is no longer valid; log in again.")
}

func permissionDenied() *problem {
	return newProblem(http.StatusForbidden, "permission_denied", "Permission denied", "You may not do this.")
}

// accountRequired rejects a caller who is authenticated, but not with an account of this service.
func accountRequired() *problem {
	return newProblem(http.StatusForbidden, "permission_denied", "Permission denied",
		"This is only for users who have an account here and have logged in with it.")
}

// wrongTotpCode reports a wrong code during the activation of a second factor.
func wrongTotpCode() *problem {
	return newProblem(http.StatusUnprocessableEntity, "totp_code_invalid", "Code invalid",
		"The code is not the one that the app currently shows.",
		event.FieldError{Field: "code", Message: "is not the current code"})
}

func addressTaken() *problem {
	return newProblem(http.StatusConflict, codeEmailClaimed, "E-mail address claimed",
		"Another account has this address.")
}

// tooManyAttempts returns a 429 response. Its Retry-After header is the wait, rounded up to whole seconds.
func tooManyAttempts(wait time.Duration) *problem {
	seconds := strconv.FormatInt(int64((wait+time.Second-1)/time.Second), 10)
	return newProblem(http.StatusTooManyRequests, codeTooManyAttempts, "Too many attempts",
		"Too many attempts have failed; try again later.").With("Retry-After", seconds)
}

// publicRejections are the rejections that callers may see, by code. They concern only the caller's own account.
var publicRejections = map[string]*problem{
	"token_invalid": newProblem(http.StatusUnprocessableEntity, "token_invalid", "Token invalid",
		"The token is unknown, or has already been used or replaced."),
	"token_expired": newProblem(http.StatusUnprocessableEntity, "token_expired", "Token expired",
		"The token has expired; request a new one."),
	"reauthentication_required": newProblem(http.StatusForbidden, "reauthentication_required",
		"Reauthentication required",
		"This requires a login with all factors within the last five minutes; log in again."),
	codeMailSentRecently: newProblem(http.StatusTooManyRequests, codeMailSentRecently, "Mail sent recently",
		"A mail was sent less than a minute ago; wait before you request another one.").With("Retry-After", "60"),
	"totp_already_active": newProblem(http.StatusConflict, "totp_already_active", "Second factor active",
		"You already have a second factor; remove it first."),
	"totp_not_active": newProblem(http.StatusConflict, "totp_not_active", "No second factor",
		"You have no second factor."),
	"totp_not_enrolled": newProblem(http.StatusConflict, "totp_not_enrolled", "No enrolment",
		"There is no second factor to activate; set one up first."),
	"totp_enrolment_expired": newProblem(http.StatusConflict, "totp_enrolment_expired", "Enrolment expired",
		"The enrolment took too long; start again."),
	"totp_code_used": newProblem(http.StatusConflict, "totp_code_used", "Code used",
		"The code has already been used; wait for the next one."),
	"mfa_required": newProblem(http.StatusConflict, "mfa_required", "Second factor required",
		"One of your roles requires the second factor."),
}

// problemOf converts an error to the problem that is sent to the caller. The result contains only text that was written
// for callers.
func problemOf(err error) *problem {
	var known *problem
	var passwordErr *password.Rejection
	switch code := rejectionCode(err); {
	case errors.As(err, &known):
		clone := *known
		return &clone
	case errors.As(err, &passwordErr):
		return passwordRejected("password", passwordErr)
	case code == codeTooManyAttempts:
		return tooManyAttempts(retryAfter(err))
	case publicRejections[code] != nil:
		clone := *publicRejections[code]
		return &clone
	case code == codeUserNotFound, code == codeUserLocked, code == codeSessionNotFound:
		return httpserver.Unauthenticated(nil)
	case errors.Is(err, event.ErrUnavailable),
		errors.Is(err, context.DeadlineExceeded),
		errors.Is(err, context.Canceled):
		return httpserver.Unavailable(readstore.Reason(err) + " Try again.")
	}

	return httpserver.InternalError()
}
