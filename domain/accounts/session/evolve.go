package session

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	sessionv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/session/v1"
)

// Evolve returns the state after an event. It shares nothing mutable with the state before. Unknown events leave the
// state unchanged; the codec passes none, and a test checks that every registered event is handled.
func Evolve(s *sessionv1.SessionState, e proto.Message) *sessionv1.SessionState {
	next := proto.CloneOf(s)
	evolve(next, proto.CloneOf(e))
	return next
}

// evolve modifies s and keeps parts of e, so neither may be shared. It reports whether it knows the event.
func evolve(s *sessionv1.SessionState, e proto.Message) bool {
	switch e := e.(type) {
	case *sessionv1.SessionStarted:
		s.Status, s.User, s.Origin, s.StartedAt = active, e.GetUser(), e.GetOrigin(), e.GetStartedAt()
		s.Methods, s.AuthenticatedAt = e.GetMethods(), e.GetAuthenticatedAt()
		s.Token, s.ExpiresAt, s.Idle = e.GetToken(), e.GetExpiresAt(), e.GetIdle()
		alive(s, e.GetStartedAt())
	case *sessionv1.SessionRefreshed:
		r := e.GetRotation()
		s.Presented, s.Token, s.TokenCiphertext, s.RotatedAt = r.GetPresented(), r.GetSuccessor(), r.GetSuccessorCiphertext(), e.GetRefreshedAt()
		s.RefreshedAt = e.GetRefreshedAt()
		alive(s, e.GetRefreshedAt())
	case *sessionv1.SessionRevoked:
		s.Status, s.Reason, s.RevokedAt = revoked, e.GetReason(), e.GetRevokedAt()
		s.Token, s.Presented, s.TokenCiphertext, s.RotatedAt = nil, nil, nil, nil
	default:
		return false
	}
	return true
}

// alive restarts the idle time, which never extends beyond the session's end.
func alive(s *sessionv1.SessionState, at *timestamppb.Timestamp) {
	s.IdleExpiresAt = timestamppb.New(at.AsTime().Add(s.GetIdle().AsDuration()))
	if s.IdleExpiresAt.AsTime().After(s.GetExpiresAt().AsTime()) {
		s.IdleExpiresAt = proto.CloneOf(s.GetExpiresAt())
	}
}
