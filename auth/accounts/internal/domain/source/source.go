package source

import (
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/throttle"
	sourcev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/source/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

// FailureRetention is the time after the last attempt at which earlier failures stop counting, because network
// addresses are reassigned.
const FailureRetention = 24 * time.Hour

// Attempts defines how failures slow a source down. It never blocks a source permanently, because many users may share
// an address.
var Attempts = throttle.Policy{DelayAfter: 20, InitialDelay: time.Second, MaxDelay: 15 * time.Minute}

// Codes of rejections, with the commands that they reject. They are part of the API, and their meaning never changes.
const (
	// CodeTooManyAttempts: the source must wait before its next attempt (BeginAttempt).
	CodeTooManyAttempts = throttle.CodeTooManyAttempts
	// CodeAttemptExists: an attempt with that ID is open (BeginAttempt).
	CodeAttemptExists = "attempt_already_exists"
	// CodeAttemptNotFound: no attempt with that ID is open (CompleteAttempt).
	CodeAttemptNotFound = "attempt_not_found"
	// CodeAttemptExpired: the attempt took longer than 60 s (CompleteAttempt).
	CodeAttemptExpired = "attempt_expired"
)

// Aggregate is the decider for a source, which is a network address that login attempts come from. Decisions use the
// recorded time as the current time, because clients cannot choose the recorded time.
var Aggregate = decider.New[*sourcev1.SourceState]("source",
	decider.Handle(beginAttempt),
	decider.Handle(completeAttempt),
).With(eventHandlers...)
