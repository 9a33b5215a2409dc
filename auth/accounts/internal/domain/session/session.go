package session

import (
	"slices"
	"time"

	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

const (
	// RetryWindow is how long the last presented refresh token may be presented again, by a client that missed the
	// response.
	RetryWindow = 10 * time.Second
	// ReasonReuse is the reason for revoking a session when an older refresh token is presented. Each token is used
	// only once, so a second use means that the token was probably stolen.
	ReasonReuse = "reuse"
)

// Codes of rejections, with the commands that they reject. They are part of the API, and their meaning never changes.
const (
	// CodeNotFound: the session does not exist, or belongs to another user (all commands except StartSession).
	CodeNotFound = "session_not_found"
	// CodeAlreadyStarted: the session already exists (StartSession).
	CodeAlreadyStarted = "session_already_started"
	// CodeRevoked: the session was revoked (RefreshSession, CheckSession).
	CodeRevoked = "session_revoked"
	// CodeExpired: the session has ended, or was not refreshed in time (RefreshSession, CheckSession).
	CodeExpired = "session_expired"
)

// Aggregate is the decider for a session. The state of a session that does not exist has no status. Decisions use the
// recorded time as the current time, because clients cannot choose the recorded time.
var Aggregate = decider.New[*sessionv1.SessionState]("session", slices.Concat(commandHandlers, eventHandlers)...)
