package session

import (
	"slices"
	"time"

	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

const (
	// GracePeriod is how long a retry gets the same successor as the request before it. Concurrent requests, such as
	// those of two browser tabs, must not invalidate each other's tokens, because their responses arrive in any order.
	GracePeriod = 10 * time.Second
	// ReasonReuse is the reason for revoking a session when an invalidated refresh token is presented. A client keeps
	// only its latest token, so one of the session's tokens was probably stolen.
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
