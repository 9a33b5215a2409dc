package session

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	sessionv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/session/v1"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/type/v1"
)

const (
	absent  = sessionv1.SessionStatus_SESSION_STATUS_UNSPECIFIED
	active  = sessionv1.SessionStatus_SESSION_STATUS_ACTIVE
	revoked = sessionv1.SessionStatus_SESSION_STATUS_REVOKED
)

// decision is the input that all commands share.
type decision struct {
	id  event.StreamID
	s   *sessionv1.SessionState
	now time.Time
	at  *timestamppb.Timestamp
}

// handlers decide the commands, which satisfy the schema's rules. Rejections have the codes of this package.
var handlers = []decider.Option{
	handle(decision.start),
	handle(decision.refresh),
	handle(decision.revoke),
	handle(func(d decision, _ *sessionv1.CheckSession) (decider.Events, error) { return nil, d.alive() }),
}

// handle adds a method of decision as the handler of its command.
func handle[C proto.Message](f func(decision, C) (decider.Events, error)) decider.Option {
	return decider.Handle(func(c decider.Command, s *sessionv1.SessionState, command C) (decider.Events, error) {
		return f(decision{id: c.Stream, s: s, now: c.RecordedTime, at: timestamppb.New(c.RecordedTime)}, command)
	})
}

func one(e proto.Message) (decider.Events, error) { return decider.Events{e}, nil }

func (d decision) start(c *sessionv1.StartSession) (decider.Events, error) {
	if d.s.GetStatus() != absent {
		return nil, event.Reject(CodeAlreadyStarted, "session %s already exists", d.id)
	}

	return one(&sessionv1.SessionStarted{
		User:            c.GetUser(),
		Methods:         slices.Clone(c.GetMethods()),
		AuthenticatedAt: d.notAfterNow(c.GetAuthenticatedAt()),
		Token:           c.GetToken(),
		ExpiresAt:       timestamppb.New(d.now.Add(c.GetLifetime().AsDuration())),
		Idle:            proto.CloneOf(c.GetIdle()),
		Origin:          proto.CloneOf(c.GetOrigin()),
		StartedAt:       d.at,
	})
}

func (d decision) refresh(c *sessionv1.RefreshSession) (decider.Events, error) {
	if err := d.alive(); err != nil {
		return nil, err
	}

	token := c.GetRotation().GetPresented()
	switch {
	case bytes.Equal(token, d.s.GetToken()):
		return one(&sessionv1.SessionRefreshed{
			Rotation:    proto.CloneOf(c.GetRotation()),
			Origin:      proto.CloneOf(c.GetOrigin()),
			RefreshedAt: d.at,
		})
	case bytes.Equal(token, d.s.GetPresented()) && d.now.Sub(d.s.GetRotatedAt().AsTime()) <= RetryWindow:
		return nil, nil // the client has missed the answer
	}

	return d.reuse(c.GetOrigin())
}

// revoke accepts a session that is already revoked, and changes nothing.
func (d decision) revoke(c *sessionv1.RevokeSession) (decider.Events, error) {
	switch {
	case d.s.GetStatus() == absent, c.GetUser() != "" && c.GetUser() != d.s.GetUser():
		return nil, d.notFound()
	case d.s.GetStatus() == revoked:
		return nil, nil
	}

	return one(&sessionv1.SessionRevoked{
		Reason:    c.GetReason(),
		User:      d.s.GetUser(),
		Origin:    proto.CloneOf(c.GetOrigin()),
		RevokedAt: d.at,
	})
}

// reuse revokes the session and accepts the command, because it changes the session. The caller sees in the state that
// there is no new token.
func (d decision) reuse(origin *typev1.Origin) (decider.Events, error) {
	return one(&sessionv1.SessionRevoked{
		Reason:    ReasonReuse,
		User:      d.s.GetUser(),
		Origin:    proto.CloneOf(origin),
		RevokedAt: d.at,
	})
}

// alive rejects commands that need a session that has not ended.
func (d decision) alive() error {
	switch {
	case d.s.GetStatus() == absent:
		return d.notFound()
	case d.s.GetStatus() == revoked:
		return event.Reject(CodeRevoked, "session %s is revoked: %s", d.id, d.s.GetReason())
	case !d.now.Before(d.s.GetExpiresAt().AsTime()), !d.now.Before(d.s.GetIdleExpiresAt().AsTime()):
		return event.Reject(CodeExpired, "session %s has expired", d.id)
	}

	return nil
}

// notAfterNow limits a time from another row to the present.
func (d decision) notAfterNow(t *timestamppb.Timestamp) *timestamppb.Timestamp {
	if t.AsTime().After(d.now) {
		return d.at
	}

	return proto.CloneOf(t)
}

func (d decision) notFound() error {
	return event.Reject(CodeNotFound, "session %s does not exist", d.id)
}
