package source

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/domain/accounts/throttle"
	sourcev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/source/v1"
)

// ForgottenAfter is the time after the last attempt at which earlier failures stop counting, because network addresses
// change hands.
const ForgottenAfter = 24 * time.Hour

// Attempts defines how failures slow a source down. It has no ceiling, because many users may share an address.
var Attempts = throttle.Policy{From: 20, First: time.Second, Longest: 15 * time.Minute}

// Codes of rejections, with the commands that they reject. They are part of the API, and their meaning never changes.
const (
	// CodeTooManyAttempts: the source is slowed down (BeginAttempt).
	CodeTooManyAttempts = throttle.CodeTooManyAttempts
	// CodeAttemptExists: an attempt with that ID is open (BeginAttempt).
	CodeAttemptExists = "attempt_already_exists"
	// CodeAttemptNotFound: no attempt with that ID is open (CompleteAttempt).
	CodeAttemptNotFound = "attempt_not_found"
	// CodeAttemptExpired: the attempt took longer than 60 s (CompleteAttempt).
	CodeAttemptExpired = "attempt_expired"
)

// Decider decides about a source. Bodies of commands and events are messages of source.v1. Decisions use the recorded time as
// the current time, because clients cannot choose it.
var Decider = decider.Decider[proto.Message, proto.Message, *sourcev1.SourceState]{
	Initial: func() *sourcev1.SourceState { return &sourcev1.SourceState{} },
	Decide:  Decide,
	Evolve:  Evolve,
}
