package user

import (
	"bytes"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
)

const (
	// absent is the status of a user who does not exist.
	absent = userv1.UserStatus_USER_STATUS_UNSPECIFIED
	active = userv1.UserStatus_USER_STATUS_ACTIVE
	locked = userv1.UserStatus_USER_STATUS_LOCKED
)

// decision is the input that all commands share.
type decision struct {
	id    event.StreamID
	state *userv1.UserState
	// now is the recorded time of the command. The timestamp field contains the same time, in the form that events use.
	now       time.Time
	timestamp *timestamppb.Timestamp
}

// commandHandlers decide the commands. Each command has already been validated against its schema. Rejections use the
// codes of this package.
var commandHandlers = []decider.Option{
	handle(decision.register),
	handle(decision.beginAttempt),
	handle(decision.completeAttempt),
	handle(decision.rehashPassword),
	handle(decision.changePassword),
	handle(decision.requestPasswordReset),
	handle(decision.resetPassword),
	handle(decision.beginTotpEnrolment),
	handle(decision.activateTotp),
	handle(decision.removeTotp),
	handle(decision.replaceRecoveryCodes),
	handle(decision.rememberDevice),
	handle(decision.setRoles),
	handle(decision.lock),
	handle(decision.unlock),
	handle(decision.rename),
	handle(decision.setLanguage),
	handle(decision.requestEmailChange),
	handle(decision.changeEmail),
	handle(decision.forget),
	handle(func(d decision, _ *userv1.CheckUser) (decider.Events, error) { return nil, d.checkActive() }),
}

// handle registers a method of decision as the handler of its command.
func handle[C proto.Message](f func(decision, C) (decider.Events, error)) decider.Option {
	return decider.Handle(func(c decider.CommandInfo, s *userv1.UserState, command C) (decider.Events, error) {
		d := decision{id: c.Stream, state: s, now: c.RecordedTime, timestamp: timestamppb.New(c.RecordedTime)}
		return f(d, command)
	})
}

// emit accepts a command with a single event.
func emit(e proto.Message) (decider.Events, error) { return decider.Events{e}, nil }

// fromNow returns the time of the decision plus a duration.
func (d decision) fromNow(after time.Duration) *timestamppb.Timestamp {
	return timestamppb.New(d.now.Add(after))
}

// expiryAfter is like fromNow, but takes a protobuf duration.
func (d decision) expiryAfter(valid *durationpb.Duration) *timestamppb.Timestamp {
	return d.fromNow(valid.AsDuration())
}

// hasPassed reports whether the deadline has been reached. It returns true for a nil deadline.
func (d decision) hasPassed(deadline *timestamppb.Timestamp) bool {
	return !d.now.Before(deadline.AsTime())
}

// checkExists returns a rejection if the user does not exist.
func (d decision) checkExists() error {
	if d.state.GetStatus() == absent {
		return event.Reject(CodeNotFound, "user %s does not exist", d.id)
	}

	return nil
}

// checkActive returns a rejection if the user is locked or does not exist. Requests are checked with a partial state,
// so a field that is read here must also be in accountdb's accessRow.
func (d decision) checkActive() error {
	if d.state.GetStatus() == locked {
		return event.Reject(CodeLocked, "user %s is locked", d.id)
	}

	return d.checkExists()
}

// checkToken rejects a token that has expired, or that differs from the pending token (the token that was mailed
// to the user).
func (d decision) checkToken(pending *userv1.PendingToken, token []byte) error {
	switch {
	case pending == nil || !bytes.Equal(pending.GetToken(), token):
		return event.Reject(CodeTokenInvalid, "the token is not pending for user %s", d.id)
	case d.hasPassed(pending.GetExpiresAt()):
		return event.Reject(CodeTokenExpired, "the token has expired; request a new one")
	}

	return nil
}

// checkMailInterval rejects a mail that would follow the previous mail too soon.
func (d decision) checkMailInterval(last *userv1.PendingToken) error {
	if last == nil {
		return nil
	}

	nextAllowed := last.GetSentAt().AsTime().Add(MailInterval)
	if d.now.Before(nextAllowed) {
		return event.Reject(CodeMailSentRecently, "a mail was sent less than %v ago", MailInterval)
	}

	return nil
}
