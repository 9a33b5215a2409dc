package identity

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/password"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// invalidRequest reports fields that were decoded but have invalid values.
func invalidRequest(errs ...event.FieldError) *api.Problem {
	return api.CustomProblem(http.StatusUnprocessableEntity, "invalid_request", "Invalid request",
		"Fields of the request are invalid; errors lists them.", errs...)
}

// passwordRejected reports that the new password in the given request field violates the password policy.
func passwordRejected(field string, r *password.Rejection) *api.Problem {
	return api.CustomProblem(http.StatusUnprocessableEntity, r.Code, "Password rejected",
		"The password was rejected: "+r.Message+".", event.FieldError{Field: field, Message: r.Message})
}

// invalidCredentials reports a failed login without revealing why it failed.
func invalidCredentials() *api.Problem {
	return api.CustomProblem(http.StatusUnauthorized, "invalid_credentials", "Invalid credentials",
		"The e-mail address or the password is wrong.")
}

// invalidCode reports a wrong second factor during a login.
func invalidCode() *api.Problem {
	return api.CustomProblem(http.StatusUnauthorized, "invalid_credentials", "Invalid credentials",
		"The code is wrong, or has already been used.")
}

func invalidChallenge() *api.Problem {
	return api.CustomProblem(http.StatusUnauthorized, "challenge_invalid", "Challenge invalid",
		"The challenge is no longer valid; log in again.")
}

func invalidRefresh() *api.Problem {
	return api.CustomProblem(http.StatusUnauthorized, "refresh_token_invalid", "Refresh token invalid",
		"The refresh token is no longer valid; log in again.")
}

func permissionDenied() *api.Problem {
	return api.NewProblem(api.CodeDenied, "You may not do this.")
}

// accountRequired rejects a caller who is authenticated, but not with an account of this service.
func accountRequired() *api.Problem {
	return api.NewProblem(api.CodeDenied,
		"This is only for users who have an account here and have logged in with it.")
}

// wrongTotpCode reports a wrong code during the activation of a second factor.
func wrongTotpCode() *api.Problem {
	return api.CustomProblem(http.StatusUnprocessableEntity, "totp_code_invalid", "Code invalid",
		"The code is not the one that the app currently shows.",
		event.FieldError{Field: "code", Message: "is not the current code"})
}

func addressTaken() *api.Problem {
	return api.CustomProblem(http.StatusConflict, codeEmailClaimed, "E-mail address claimed",
		"Another account has this address.")
}

// tooManyAttempts returns a 429 response. Its Retry-After header is the wait, rounded up to whole seconds.
func tooManyAttempts(wait time.Duration) *api.Problem {
	seconds := strconv.FormatInt(int64((wait+time.Second-1)/time.Second), 10)
	return api.CustomProblem(http.StatusTooManyRequests, codeTooManyAttempts, "Too many attempts",
		"Too many attempts have failed; try again later.").With("Retry-After", seconds)
}

// publicRejections are the rejections that callers may see, by code. They concern only the caller's own account.
var publicRejections = map[string]*api.Problem{
	"token_invalid": api.CustomProblem(http.StatusUnprocessableEntity, "token_invalid", "Token invalid",
		"The token is unknown, or has already been used or replaced."),
	"token_expired": api.CustomProblem(http.StatusUnprocessableEntity, "token_expired", "Token expired",
		"The token has expired; request a new one."),
	"reauthentication_required": api.CustomProblem(http.StatusForbidden, "reauthentication_required",
		"Reauthentication required",
		"This requires a login with all factors within the last five minutes; log in again."),
	codeMailSentRecently: api.CustomProblem(http.StatusTooManyRequests, codeMailSentRecently, "Mail sent recently",
		"A mail was sent less than a minute ago; wait before you request another one.").With("Retry-After", "60"),
	"totp_already_active": api.CustomProblem(http.StatusConflict, "totp_already_active", "Second factor active",
		"You already have a second factor; remove it first."),
	"totp_not_active": api.CustomProblem(http.StatusConflict, "totp_not_active", "No second factor",
		"You have no second factor."),
	"totp_not_enrolled": api.CustomProblem(http.StatusConflict, "totp_not_enrolled", "No enrolment",
		"There is no second factor to activate; set one up first."),
	"totp_enrolment_expired": api.CustomProblem(http.StatusConflict, "totp_enrolment_expired", "Enrolment expired",
		"The enrolment took too long; start again."),
	"totp_code_used": api.CustomProblem(http.StatusConflict, "totp_code_used", "Code used",
		"The code has already been used; wait for the next one."),
	"mfa_required": api.CustomProblem(http.StatusConflict, "mfa_required", "Second factor required",
		"One of your roles requires the second factor."),
}

// problemOf converts an error to the problem that is sent to the caller. The result contains only text that was written
// for callers.
func problemOf(err error) *api.Problem {
	var known *api.Problem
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
		return api.Unauthenticated(nil)
	case errors.Is(err, event.ErrUnavailable),
		errors.Is(err, context.DeadlineExceeded),
		errors.Is(err, context.Canceled):
		return api.Unavailable(readstore.Reason(err) + " Try again.")
	}

	return api.InternalError()
}

// passwordProblems are the reasons for rejecting a new password.
var passwordProblems = []string{
	"password_too_short", "password_too_long", "password_common", "password_context",
	"password_not_text",
}

// Problems returns the problem types that only this service returns, for the API document.
func Problems() []api.ProblemKind {
	kinds := []*api.Problem{
		invalidCredentials(), invalidChallenge(), invalidRefresh(), api.Unauthenticated(nil),
		api.CrossOrigin(), invalidRequest(), wrongTotpCode(),
		addressTaken(), tooManyAttempts(0), unknownRole("clark", builtInRoles),
	}
	for _, code := range slices.Sorted(maps.Keys(publicRejections)) {
		kinds = append(kinds, publicRejections[code])
	}

	var out []api.ProblemKind
	for _, p := range kinds {
		out = append(out, api.ProblemKind{Code: p.Code, Status: p.Status, Title: p.Title, Text: p.Detail})
	}

	for _, code := range passwordProblems {
		out = append(out, api.ProblemKind{
			Code:   code,
			Status: http.StatusUnprocessableEntity,
			Title:  "Password rejected",
			Text: "The new password was rejected: " +
				strings.ReplaceAll(strings.TrimPrefix(code, "password_"), "_", " ") + ".",
		})
	}

	return out
}
