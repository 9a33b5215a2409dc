package user

import (
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/throttle"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

// Limits for decisions.
const (
	// MailInterval is the minimum time between two mails of the same kind.
	MailInterval = time.Minute
	// MaxMailsPerPeriod is the number of mails of the same kind that strangers can cause in each MailPeriod. It is more
	// than one, because a mail can be lost.
	MaxMailsPerPeriod = 3
	MailPeriod        = 15 * time.Minute
	// EnrolmentTimeout is the time within which a new TOTP seed must be activated.
	EnrolmentTimeout = 15 * time.Minute
	// MaxAuthenticationAge is the maximum age of an authentication that permits changing a factor.
	MaxAuthenticationAge = 5 * time.Minute
	// ClockSkew is how far the clock of the server that authenticated may be ahead.
	ClockSkew = time.Minute
	// TotpPeriod is the length of a time step. TotpTolerance is how many steps a code may be away from the current one.
	// The identity service accepts a smaller difference. The tolerance here is larger because time passes between the
	// service's check and the decision.
	TotpPeriod    = 30 * time.Second
	TotpTolerance = 4
	// MaxDevices is the number of devices that are remembered per user. A new one replaces the oldest.
	MaxDevices = 10
	// MaxDeviceFailures is the number of consecutive failures after which a known device is treated as unknown.
	// Otherwise, a device that repeats an old password, or a stolen cookie, could use up all attempts of the account.
	MaxDeviceFailures = 10
)

// Attempts defines how failures slow an account down. Each factor is counted separately. The last 20 attempts before
// the ceiling are reserved for devices that the user has logged in from, so that an attacker cannot use up all
// attempts.
var Attempts = throttle.Policy{
	DelayAfter:   4,
	InitialDelay: time.Second,
	MaxDelay:     15 * time.Minute,
	Ceiling:      100,
	Reserved:     20,
}

// Aggregate is the decider for a user. The state of a user who does not exist has no status. Decisions use the recorded
// time as the current time, because clients cannot choose the recorded time.
var Aggregate = decider.New[*userv1.UserState]("user",
	slices.Concat(commandHandlers, eventHandlers, attemptEventHandlers)...)
