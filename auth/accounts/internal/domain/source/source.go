package source

import (
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/throttle"
	sourcev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/source/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

const (
	// FailureRetention is how long a failure counts.
	FailureRetention = 24 * time.Hour
	// MaxFailuresPerTarget is the number of failures that count for one target. The account itself delays further
	// attempts. Without this limit, one device that repeats an old password would block everyone at its address.
	MaxFailuresPerTarget = 4
)

// Attempts defines how failures slow down an IPv4 address or an IPv6 /64. It never blocks a source permanently, because
// many users may share an address.
var Attempts = throttle.Policy{DelayAfter: 20, InitialDelay: time.Second, MaxDelay: 15 * time.Minute}

// SiteAttempts defines how failures slow down an IPv6 /48. One attacker can own all of its 65,536 /64 networks (RFC
// 6177), but they can also belong to different customers of a provider. So the delays begin after more failures than a
// single /64 can cause within FailureRetention.
var SiteAttempts = throttle.Policy{DelayAfter: 200, InitialDelay: time.Second, MaxDelay: 15 * time.Minute}

// CodeTooManyAttempts rejects BeginAttempt while the source must wait. It is part of the API, and its meaning never
// changes.
const CodeTooManyAttempts = throttle.CodeTooManyAttempts

// Aggregate is the decider for a source, which is a network address that login attempts come from. Decisions use the
// recorded time as the current time, because clients cannot choose the recorded time.
var Aggregate = decider.New[*sourcev1.SourceState]("source",
	decider.Handle(beginAttempt),
	decider.Handle(withdrawAttempt),
	decider.Handle(clearFailures),
).With(eventHandlers...)
