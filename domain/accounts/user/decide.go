package user

import (
	"bytes"
	"fmt"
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
	id  event.StreamID
	s   *userv1.UserState
	now time.Time
	at  *timestamppb.Timestamp
}

// Decide returns the events that a command causes. It expects commands that satisfy the schema's rules. Rejections have
// the codes of this package.
func Decide(cmd decider.Command[proto.Message], s *userv1.UserState) ([]proto.Message, error) {
	d := decision{id: cmd.Stream, s: s, now: cmd.RecordedTime, at: timestamppb.New(cmd.RecordedTime)}
	switch c := cmd.Body.(type) {
	case *userv1.RegisterUser:
		return d.register(c)
	case *userv1.BeginAttempt:
		return d.beginAttempt(c)
	case *userv1.CompleteAttempt:
		return d.completeAttempt(c)
	case *userv1.RehashPassword:
		return d.rehashPassword(c)
	case *userv1.ChangePassword:
		return d.changePassword(c)
	case *userv1.RequestPasswordReset:
		return d.requestPasswordReset(c)
	case *userv1.ResetPassword:
		return d.resetPassword(c)
	case *userv1.BeginTotpEnrolment:
		return d.beginTotpEnrolment(c)
	case *userv1.ActivateTotp:
		return d.activateTotp(c)
	case *userv1.RemoveTotp:
		return d.removeTotp(c)
	case *userv1.ReplaceRecoveryCodes:
		return d.replaceRecoveryCodes(c)
	case *userv1.RememberDevice:
		return d.rememberDevice(c)
	case *userv1.SetRoles:
		return d.setRoles(c)
	case *userv1.LockUser:
		return d.lock(c)
	case *userv1.UnlockUser:
		return d.unlock()
	case *userv1.RenameUser:
		return d.rename(c)
	case *userv1.RequestEmailChange:
		return d.requestEmailChange(c)
	case *userv1.ChangeEmail:
		return d.changeEmail(c)
	case *userv1.ForgetUser:
		return d.forget(c)
	case *userv1.CheckUser:
		return nil, d.open()
	}
	return nil, fmt.Errorf("%w: %T is not a user command", event.ErrUnknownType, cmd.Body)
}

func one(e proto.Message) ([]proto.Message, error) { return []proto.Message{e}, nil }

// in returns the time that much later.
func (d decision) in(after time.Duration) *timestamppb.Timestamp {
	return timestamppb.New(d.now.Add(after))
}

func (d decision) until(valid *durationpb.Duration) *timestamppb.Timestamp {
	return d.in(valid.AsDuration())
}

// over reports whether end has been reached. A missing end has.
func (d decision) over(end *timestamppb.Timestamp) bool { return !d.now.Before(end.AsTime()) }

// exists rejects commands that need a user.
func (d decision) exists() error {
	if d.s.GetStatus() == absent {
		return event.Reject(CodeNotFound, "user %s does not exist", d.id)
	}
	return nil
}

// open rejects commands that need a user who is not locked.
func (d decision) open() error {
	if d.s.GetStatus() == locked {
		return event.Reject(CodeLocked, "user %s is locked", d.id)
	}
	return d.exists()
}

// redeem rejects a token that is not the pending one, or has expired.
func (d decision) redeem(pending *userv1.PendingToken, token []byte) error {
	switch {
	case pending == nil || !bytes.Equal(pending.GetToken(), token):
		return event.Reject(CodeTokenInvalid, "the token is not the last one sent to user %s, or has been used", d.id)
	case d.over(pending.GetExpiresAt()):
		return event.Reject(CodeTokenExpired, "the token has expired; request a new one")
	}
	return nil
}

// mayMail rejects a mail that would follow the last one too soon.
func (d decision) mayMail(last *userv1.PendingToken) error {
	if last != nil && !d.over(timestamppb.New(last.GetSentAt().AsTime().Add(MailInterval))) {
		return event.Reject(CodeMailSentRecently, "a mail was sent less than %v ago", MailInterval)
	}
	return nil
}
