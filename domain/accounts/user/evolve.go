package user

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// Evolve returns the state after an event. It shares nothing mutable with the state before. Unknown events leave the
// state unchanged; the codec passes none, and a test checks that every registered event is handled.
func Evolve(s *userv1.UserState, e proto.Message) *userv1.UserState {
	next := proto.CloneOf(s)
	evolve(next, proto.CloneOf(e))
	return next
}

// evolve modifies s and keeps parts of e, so neither may be shared. It reports whether it knows the event.
func evolve(s *userv1.UserState, e proto.Message) bool {
	switch e := e.(type) {
	case *userv1.UserRegistered:
		become(s, active, "", e.GetRegisteredAt())
		s.Email, s.Name = e.GetEmail(), e.GetName()
		s.Credential, s.CredentialVersion = e.GetCredential(), 1
		s.Roles, s.MfaRequired = e.GetRoles(), demandMFA(e.GetRoles())
		s.RegisteredAt = e.GetRegisteredAt()
	case *userv1.PasswordRehashed:
		s.Credential = e.GetCredential()
	case *userv1.PasswordChanged:
		replacePassword(s, e.GetCredential(), e.GetCredentialVersion(), e.GetChangedAt())
		if e.GetEndOtherSessions() {
			endSessions(s, e.GetChangedAt(), e.GetOrigin().GetSession())
		}
	case *userv1.PasswordResetRequested:
		s.PasswordReset = &userv1.PendingToken{Token: e.GetToken(), ExpiresAt: e.GetExpiresAt(), SentAt: e.GetRequestedAt()}
	case *userv1.PasswordReset:
		replacePassword(s, e.GetCredential(), e.GetCredentialVersion(), e.GetResetAt())
		s.Devices = nil
		endSessions(s, e.GetResetAt(), "")
	case *userv1.TotpEnrolmentBegun:
		s.Totp = &userv1.Totp{Seed: e.GetSeed(), ExpiresAt: e.GetExpiresAt()}
		s.SecondFactorVersion = e.GetSecondFactorVersion()
	case *userv1.TotpActivated:
		s.Totp = &userv1.Totp{Seed: s.GetTotp().GetSeed(), Active: true, LastStep: e.GetTotpStep()}
		s.RecoveryCodes = e.GetRecoveryCodes()
		s.EmailChange = nil // perhaps requested by somebody who only knew the password
		// So may the other sessions have been.
		endSessions(s, e.GetActivatedAt(), e.GetOrigin().GetSession())
	case *userv1.TotpRemoved:
		s.Totp, s.RecoveryCodes, s.SecondFactor = nil, nil, nil
		s.SecondFactorVersion = e.GetSecondFactorVersion()
	case *userv1.RecoveryCodesReplaced:
		s.RecoveryCodes = e.GetRecoveryCodes()
	case *userv1.DeviceRemembered:
		forgetDevice(s, e.GetDevice())
		s.Devices = append(s.Devices, &userv1.Device{Device: e.GetDevice(), Label: e.GetLabel(), RememberedAt: e.GetRememberedAt()})
		s.Devices = s.Devices[max(0, len(s.Devices)-MaxDevices):]
	case *userv1.RolesSet:
		s.Roles, s.MfaRequired = e.GetRoles(), demandMFA(e.GetRoles())
	case *userv1.UserLocked:
		become(s, locked, e.GetReason(), e.GetLockedAt())
		s.EmailChange = nil
		endSessions(s, e.GetLockedAt(), "")
	case *userv1.UserUnlocked:
		if s.GetStatus() == locked {
			become(s, active, "", e.GetUnlockedAt())
		}
		pardon(s.Password)
		pardon(s.SecondFactor)
	case *userv1.UserRenamed:
		s.Name = e.GetName()
	case *userv1.EmailChangeRequested:
		s.EmailChange = &userv1.EmailChange{Pending: &userv1.PendingToken{Token: e.GetToken(), ExpiresAt: e.GetExpiresAt(), SentAt: e.GetRequestedAt()}, Email: e.GetEmail()}
	case *userv1.EmailChanged:
		s.Email = e.GetEmail()
		s.PasswordReset = nil // it was sent to the old address
	case *userv1.UserErased:
		proto.Reset(s)
	default:
		return evolveAttempt(s, e)
	}
	return true
}

func become(s *userv1.UserState, status userv1.UserStatus, reason string, since *timestamppb.Timestamp) {
	s.Status, s.Reason, s.Since = status, reason, since
}

// replacePassword also invalidates everything tied to the old password: attempts with it, and tokens to replace it.
func replacePassword(s *userv1.UserState, credential string, version int64, at *timestamppb.Timestamp) {
	s.Credential, s.CredentialVersion, s.PasswordChangedAt = credential, version, at
	s.Password, s.PasswordReset = nil, nil
	s.EmailChange = nil // perhaps requested by somebody who knew the old password
}

// endSessions ends all sessions that were authenticated until now, except the one given. They are not listed here,
// and a login that is under way may just be starting another one.
func endSessions(s *userv1.UserState, at *timestamppb.Timestamp, but string) {
	s.SessionsEndedAt, s.SessionKept = at, but
}

func forgetDevice(s *userv1.UserState, device []byte) {
	s.Devices = slices.DeleteFunc(s.Devices, func(d *userv1.Device) bool { return bytes.Equal(d.GetDevice(), device) })
}
