package session

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	sessionv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/session/v1"
)

// changes apply the events.
var changes = []decider.Option{
	decider.Apply(func(s *sessionv1.SessionState, e *sessionv1.SessionStarted) {
		s.Status, s.User, s.Origin, s.StartedAt = active, e.GetUser(), e.GetOrigin(), e.GetStartedAt()
		s.Methods, s.AuthenticatedAt = e.GetMethods(), e.GetAuthenticatedAt()
		s.Token, s.ExpiresAt, s.Idle = e.GetToken(), e.GetExpiresAt(), e.GetIdle()
		alive(s, e.GetStartedAt())
	}),
	decider.Apply(func(s *sessionv1.SessionState, e *sessionv1.SessionRefreshed) {
		r := e.GetRotation()
		s.Presented, s.Token, s.TokenCiphertext, s.RotatedAt = r.GetPresented(), r.GetSuccessor(), r.GetSuccessorCiphertext(), e.GetRefreshedAt()
		s.RefreshedAt = e.GetRefreshedAt()
		alive(s, e.GetRefreshedAt())
	}),
	decider.Apply(func(s *sessionv1.SessionState, e *sessionv1.SessionRevoked) {
		s.Status, s.Reason, s.RevokedAt = revoked, e.GetReason(), e.GetRevokedAt()
		s.Token, s.Presented, s.TokenCiphertext, s.RotatedAt = nil, nil, nil, nil
	}),
}

// alive restarts the idle time, which never extends beyond the session's end.
func alive(s *sessionv1.SessionState, at *timestamppb.Timestamp) {
	s.IdleExpiresAt = timestamppb.New(at.AsTime().Add(s.GetIdle().AsDuration()))
	if s.IdleExpiresAt.AsTime().After(s.GetExpiresAt().AsTime()) {
		s.IdleExpiresAt = proto.CloneOf(s.GetExpiresAt())
	}
}
