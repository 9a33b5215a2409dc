package session

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
)

const (
	// absent is the status of a session that does not exist.
	absent  = sessionv1.SessionStatus_SESSION_STATUS_UNSPECIFIED
	active  = sessionv1.SessionStatus_SESSION_STATUS_ACTIVE
	revoked = sessionv1.SessionStatus_SESSION_STATUS_REVOKED
)

// decision is the input that all commands share.
type decision struct {
	id    event.StreamID
	state *sessionv1.SessionState
	// now is the recorded time of the command. The timestamp field contains the same time, in the form that events use.
	now       time.Time
	timestamp *timestamppb.Timestamp
}

// commandHandlers decide the commands. Each command has already been validated against its schema. Rejections use the
// codes of this package.
var commandHandlers = []decider.Option{
	handle(decision.start),
	handle(decision.refresh),
	handle(decision.revoke),
	handle(func(d decision, _ *sessionv1.CheckSession) (decider.Events, error) { return nil, d.checkActive() }),
}

// handle registers a method of decision as the handler of its command.
func handle[C proto.Message](f func(decision, C) (decider.Events, error)) decider.Option {
	return decider.Handle(func(c decider.CommandInfo, s *sessionv1.SessionState, command C) (decider.Events, error) {
		d := decision{id: c.Stream, state: s, now: c.RecordedTime, timestamp: timestamppb.New(c.RecordedTime)}
		return f(d, command)
	})
}

// emit accepts a command with a single event.
func emit(e proto.Message) (decider.Events, error) { return decider.Events{e}, nil }

// start creates the session.
func (d decision) start(command *sessionv1.StartSession) (decider.Events, error) {
	if d.state.GetStatus() != absent {
		return nil, event.Reject(CodeAlreadyStarted, "session %s already exists", d.id)
	}

	return emit(&sessionv1.SessionStarted{
		User:            command.GetUser(),
		Methods:         slices.Clone(command.GetMethods()),
		AuthenticatedAt: d.clampToNow(command.GetAuthenticatedAt()),
		Token:           command.GetToken(),
		ExpiresAt:       timestamppb.New(d.now.Add(command.GetLifetime().AsDuration())),
		Idle:            proto.CloneOf(command.GetIdle()),
		Origin:          proto.CloneOf(command.GetOrigin()),
		StartedAt:       d.timestamp,
	})
}

// refresh replaces the current refresh token with a new one. The client may present the current token or, if it has
// missed the response, the previous token. The successor of any other token has been used, or the token itself was
// replaced by a retry. Two parties then have tokens of the session, so refresh revokes it (RFC 9700, 4.14.2).
func (d decision) refresh(command *sessionv1.RefreshSession) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	token := command.GetRotation().GetPresented()
	isCurrent := bytes.Equal(token, d.state.GetToken())
	isRetry := bytes.Equal(token, d.state.GetPresented())
	switch {
	case !isCurrent && !isRetry:
		return d.revokeForReuse(command.GetOrigin())
	case isRetry && d.now.Sub(d.state.GetRotatedAt().AsTime()) <= GracePeriod:
		return nil, nil
	}

	return emit(&sessionv1.SessionRefreshed{
		Rotation:    proto.CloneOf(command.GetRotation()),
		Origin:      proto.CloneOf(command.GetOrigin()),
		RefreshedAt: d.timestamp,
	})
}

// revoke ends the session. If the session is already revoked, the command is accepted and changes nothing.
func (d decision) revoke(command *sessionv1.RevokeSession) (decider.Events, error) {
	switch {
	case d.state.GetStatus() == absent, command.GetUser() != "" && command.GetUser() != d.state.GetUser():
		return nil, d.rejectNotFound()
	case d.state.GetStatus() == revoked:
		return nil, nil
	}

	return emit(&sessionv1.SessionRevoked{
		Reason:    command.GetReason(),
		User:      d.state.GetUser(),
		Origin:    proto.CloneOf(command.GetOrigin()),
		RevokedAt: d.timestamp,
	})
}

// revokeForReuse revokes the session because an invalidated refresh token was presented. The command is accepted, not
// rejected, because it changes the session. The caller sees from the state that there is no new token.
func (d decision) revokeForReuse(origin *typev1.Origin) (decider.Events, error) {
	return emit(&sessionv1.SessionRevoked{
		Reason:    ReasonReuse,
		User:      d.state.GetUser(),
		Origin:    proto.CloneOf(origin),
		RevokedAt: d.timestamp,
	})
}

// checkActive returns a rejection if the session does not exist or has ended. Requests are checked with a partial
// state, so a field that is read here must also be in accountdb's accessRow.
func (d decision) checkActive() error {
	switch {
	case d.state.GetStatus() == absent:
		return d.rejectNotFound()
	case d.state.GetStatus() == revoked:
		return event.Reject(CodeRevoked, "session %s is revoked: %s", d.id, d.state.GetReason())
	case !d.now.Before(d.state.GetExpiresAt().AsTime()), !d.now.Before(d.state.GetIdleExpiresAt().AsTime()):
		return event.Reject(CodeExpired, "session %s has expired", d.id)
	}

	return nil
}

// clampToNow returns t, or the current time if t is in the future. That can happen because t was recorded for another
// row.
func (d decision) clampToNow(t *timestamppb.Timestamp) *timestamppb.Timestamp {
	if t.AsTime().After(d.now) {
		return d.timestamp
	}

	return proto.CloneOf(t)
}

func (d decision) rejectNotFound() error {
	return event.Reject(CodeNotFound, "session %s does not exist", d.id)
}
