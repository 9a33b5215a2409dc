package session

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

// eventHandlers apply the events.
var eventHandlers = []decider.Option{
	decider.Apply(func(s *sessionv1.SessionState, e *sessionv1.SessionStarted) {
		s.Status = active
		s.User = e.GetUser()
		s.Origin = e.GetOrigin()
		s.StartedAt = e.GetStartedAt()
		s.Methods = e.GetMethods()
		s.AuthenticatedAt = e.GetAuthenticatedAt()
		s.Token = e.GetToken()
		s.ExpiresAt = e.GetExpiresAt()
		s.Idle = e.GetIdle()
		extendIdleExpiry(s, e.GetStartedAt())
	}),
	decider.Apply(func(s *sessionv1.SessionState, e *sessionv1.SessionRefreshed) {
		r := e.GetRotation()
		s.Presented = r.GetPresented()
		s.Token = r.GetSuccessor()
		s.TokenCiphertext = r.GetSuccessorCiphertext()
		s.RotatedAt = e.GetRefreshedAt()
		s.RefreshedAt = e.GetRefreshedAt()
		extendIdleExpiry(s, e.GetRefreshedAt())
	}),
	decider.Apply(func(s *sessionv1.SessionState, e *sessionv1.SessionRevoked) {
		s.Status = revoked
		s.Reason = e.GetReason()
		s.RevokedAt = e.GetRevokedAt()
		s.Token = nil
		s.Presented = nil
		s.TokenCiphertext = nil
		s.RotatedAt = nil
	}),
}

// extendIdleExpiry restarts the idle timeout. The idle expiry is never later than the end of the session.
func extendIdleExpiry(s *sessionv1.SessionState, at *timestamppb.Timestamp) {
	s.IdleExpiresAt = timestamppb.New(at.AsTime().Add(s.GetIdle().AsDuration()))
	if s.IdleExpiresAt.AsTime().After(s.GetExpiresAt().AsTime()) {
		s.IdleExpiresAt = proto.CloneOf(s.GetExpiresAt())
	}
}
