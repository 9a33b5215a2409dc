package user

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

// eventHandlers apply the events.
var eventHandlers = []decider.Option{
	decider.Apply(func(s *userv1.UserState, e *userv1.UserRegistered) {
		setStatus(s, active, "", e.GetRegisteredAt())
		s.Email = e.GetEmail()
		s.Name = e.GetName()
		s.Language = e.GetLanguage()
		s.Credential = e.GetCredential()
		s.CredentialVersion = 1
		s.Roles = e.GetRoles()
		s.MfaRequired = requiresMFA(e.GetRoles())
		s.RegisteredAt = e.GetRegisteredAt()
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.PasswordRehashed) { s.Credential = e.GetCredential() }),
	decider.Apply(func(s *userv1.UserState, e *userv1.PasswordChanged) {
		replacePassword(s, e.GetCredential(), e.GetCredentialVersion(), e.GetChangedAt())
		endSessions(s, e.GetChangedAt(), e.GetOrigin().GetSession())
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.PasswordResetRequested) {
		s.PasswordResets = slices.DeleteFunc(s.PasswordResets, func(pending *userv1.PendingToken) bool {
			return !e.GetRequestedAt().AsTime().Before(pending.GetExpiresAt().AsTime())
		})
		s.PasswordResets = append(s.PasswordResets, &userv1.PendingToken{
			Token:     e.GetToken(),
			ExpiresAt: e.GetExpiresAt(),
			SentAt:    e.GetRequestedAt(),
		})
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.PasswordReset) {
		replacePassword(s, e.GetCredential(), e.GetCredentialVersion(), e.GetResetAt())
		s.Devices = nil
		endSessions(s, e.GetResetAt(), "")
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.TotpEnrolmentBegun) {
		s.Totp = &userv1.Totp{Seed: e.GetSeed(), ExpiresAt: e.GetExpiresAt()}
		s.SecondFactorVersion = e.GetSecondFactorVersion()
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.TotpActivated) {
		s.Totp = &userv1.Totp{Seed: s.GetTotp().GetSeed(), Active: true, LastStep: e.GetTotpStep()}
		s.RecoveryCodes = e.GetRecoveryCodes()
		// An attacker who knew only the password may have requested the e-mail change or started the other sessions.
		s.EmailChange = nil
		endSessions(s, e.GetActivatedAt(), e.GetOrigin().GetSession())
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.TotpRemoved) {
		s.Totp = nil
		s.RecoveryCodes = nil
		s.SecondFactor = nil
		s.SecondFactorVersion = e.GetSecondFactorVersion()
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.RecoveryCodesReplaced) {
		s.RecoveryCodes = e.GetRecoveryCodes()
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.DeviceRemembered) {
		forgetDevice(s, e.GetDevice())
		s.Devices = append(s.Devices, &userv1.Device{
			Device:       e.GetDevice(),
			Label:        e.GetLabel(),
			RememberedAt: e.GetRememberedAt(),
		})
		// Keep only the newest MaxDevices devices.
		s.Devices = s.Devices[max(0, len(s.Devices)-MaxDevices):]
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.RolesSet) {
		s.Roles = e.GetRoles()
		s.MfaRequired = requiresMFA(e.GetRoles())
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.UserLocked) {
		setStatus(s, locked, e.GetReason(), e.GetLockedAt())
		s.EmailChange = nil
		endSessions(s, e.GetLockedAt(), "")
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.UserUnlocked) {
		if s.GetStatus() == locked {
			setStatus(s, active, "", e.GetUnlockedAt())
		}

		clearFailures(s.Password)
		clearFailures(s.SecondFactor)
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.UserRenamed) { s.Name = e.GetName() }),
	decider.Apply(func(s *userv1.UserState, e *userv1.LanguageSet) { s.Language = e.GetLanguage() }),
	decider.Apply(func(s *userv1.UserState, e *userv1.EmailChangeRequested) {
		s.EmailChange = &userv1.EmailChange{
			Pending: &userv1.PendingToken{Token: e.GetToken(), ExpiresAt: e.GetExpiresAt(), SentAt: e.GetRequestedAt()},
			Email:   e.GetEmail(),
		}
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.EmailChanged) {
		s.Email = e.GetEmail()
		s.PasswordResets = nil // The reset tokens were sent to the old address.
	}),
	decider.Apply(func(s *userv1.UserState, _ *userv1.UserErased) { proto.Reset(s) }),
}

func setStatus(s *userv1.UserState, status userv1.UserStatus, reason string, since *timestamppb.Timestamp) {
	s.Status = status
	s.Reason = reason
	s.Since = since
}

// replacePassword stores the new password hash. It also discards the attempts with the old password, all pending reset
// tokens, and a pending change of the e-mail address.
func replacePassword(s *userv1.UserState, credential string, version int64, at *timestamppb.Timestamp) {
	s.Credential = credential
	s.CredentialVersion = version
	s.PasswordChangedAt = at
	s.Password = nil
	s.PasswordResets = nil
	s.EmailChange = nil // An attacker who knew the old password may have requested the change.
}

// endSessions ends all sessions that were authenticated up to the given time, except keptSession. It records a time
// instead of session IDs, because the state does not list the sessions, and a login in progress may be about to start
// another session.
func endSessions(s *userv1.UserState, at *timestamppb.Timestamp, keptSession string) {
	s.SessionsEndedAt = at
	s.SessionKept = keptSession
}

func forgetDevice(s *userv1.UserState, device []byte) {
	s.Devices = slices.DeleteFunc(s.Devices, func(d *userv1.Device) bool { return bytes.Equal(d.GetDevice(), device) })
}
