package user

import (
	"bytes"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

const (
	absent = userv1.UserStatus_USER_STATUS_UNSPECIFIED
	active = userv1.UserStatus_USER_STATUS_ACTIVE
	locked = userv1.UserStatus_USER_STATUS_LOCKED
)

// decision is the input that all commands share.
type decision struct {
	id        event.StreamID
	state     *userv1.UserState
	now       time.Time
	timestamp *timestamppb.Timestamp
}

// commandHandlers decide the commands, which satisfy the schema's rules. Rejections have the codes of this package.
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
	handle(decision.requestEmailChange),
	handle(decision.changeEmail),
	handle(decision.forget),
	handle(func(d decision, _ *userv1.CheckUser) (decider.Events, error) { return nil, d.checkActive() }),
}

// handle adds a method of decision as the handler of its command.
func handle[C proto.Message](f func(decision, C) (decider.Events, error)) decider.Option {
	return decider.Handle(func(c decider.Command, s *userv1.UserState, command C) (decider.Events, error) {
		return f(decision{
			id:        c.Stream,
			state:     s,
			now:       c.RecordedTime,
			timestamp: timestamppb.New(c.RecordedTime),
		}, command)
	})
}

func emit(e proto.Message) (decider.Events, error) { return decider.Events{e}, nil }

// fromNow returns the time that much later.
func (d decision) fromNow(after time.Duration) *timestamppb.Timestamp {
	return timestamppb.New(d.now.Add(after))
}

func (d decision) expiryAfter(valid *durationpb.Duration) *timestamppb.Timestamp {
	return d.fromNow(valid.AsDuration())
}

// hasPassed reports whether end has been reached. A missing end has.
func (d decision) hasPassed(end *timestamppb.Timestamp) bool { return !d.now.Before(end.AsTime()) }

// checkExists rejects commands that need a user.
func (d decision) checkExists() error {
	if d.state.GetStatus() == absent {
		return event.Reject(CodeNotFound, "user %s does not exist", d.id)
	}

	return nil
}

// checkActive rejects commands that need a user who is not locked.
func (d decision) checkActive() error {
	if d.state.GetStatus() == locked {
		return event.Reject(CodeLocked, "user %s is locked", d.id)
	}

	return d.checkExists()
}

// checkToken rejects a token that is not the pending one, or has expired.
func (d decision) checkToken(pending *userv1.PendingToken, token []byte) error {
	switch {
	case pending == nil || !bytes.Equal(pending.GetToken(), token):
		return event.Reject(CodeTokenInvalid, "the token is not the last one sent to user %s, or has been used", d.id)
	case d.hasPassed(pending.GetExpiresAt()):
		return event.Reject(CodeTokenExpired, "the token has expired; request a new one")
	}

	return nil
}

// checkMailInterval rejects a mail that would follow the last one too soon.
func (d decision) checkMailInterval(last *userv1.PendingToken) error {
	if last != nil && !d.hasPassed(timestamppb.New(last.GetSentAt().AsTime().Add(MailInterval))) {
		return event.Reject(CodeMailSentRecently, "a mail was sent less than %v ago", MailInterval)
	}

	return nil
}
