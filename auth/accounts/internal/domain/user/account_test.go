package user_test

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
)

// A device is remembered once and can be renamed. Beyond MaxDevices, the oldest devices are forgotten.
func TestDevices(t *testing.T) {
	remembered := &userv1.DeviceRemembered{Device: hash('l'), Label: "laptop", RememberedAt: at(3)}
	known := given(t, registered).WhenCommand(cmd(3, &userv1.RememberDevice{
		Device: hash('l'),
		Label:  "laptop",
	})).Then(remembered)
	known.WhenCommand(cmd(4, &userv1.RememberDevice{Device: hash('l'), Label: "laptop"})).ThenNothing()
	renamed := known.WhenCommand(cmd(4, &userv1.RememberDevice{Device: hash('l'), Label: "old laptop"})).
		Then(&userv1.DeviceRemembered{Device: hash('l'), Label: "old laptop", RememberedAt: at(4)})
	if n := len(renamed.State().GetDevices()); n != 1 {
		t.Errorf("renaming a device led to %d devices", n)
	}

	begins := begun(5, "a", "password")
	begins.KnownDevice = true
	known.WhenCommand(cmd(5, begin("a", "password"))).Then(begins)
	sim := newSimulation(t, 10, registered)
	for i := range 12 {
		sim.mustAccept(&userv1.RememberDevice{Device: hash(byte(i))})
	}

	if d := sim.state.GetDevices(); len(d) != user.MaxDevices || d[0].GetDevice()[0] != 2 {
		t.Errorf("%d devices, the oldest %v", len(d), d[0])
	}
}

// Roles are stored sorted, and setting the same roles again causes no event.
func TestRoles(t *testing.T) {
	s := given(t, registered)
	s.WhenCommand(cmd(3, &userv1.SetRoles{Roles: []string{"customer", "clerk"}})).ThenNothing()
	s.WhenCommand(cmd(3, &userv1.SetRoles{Roles: []string{"warehouse", "clerk"}})).Then(&userv1.RolesSet{
		Roles: []string{"clerk", "warehouse"},
		SetAt: at(3),
	})
	s.WhenCommand(cmd(3, &userv1.SetRoles{})).Then(&userv1.RolesSet{SetAt: at(3)})
}

// A lock holds on every path: a locked user can neither begin nor complete an attempt, nor reset the password by mail.
func TestASVS_6_3_4_LockHoldsOnEveryPath(t *testing.T) {
	open := []proto.Message{
		begun(3, "a", "password"),
		&userv1.PasswordResetRequested{Token: hash('t'), ExpiresAt: at(100), RequestedAt: at(3)},
	}
	s := given(t, append(registered[:1:1], &userv1.DeviceRemembered{Device: hash('l'), RememberedAt: at(3)}), open...).
		WhenCommand(cmd(4, &userv1.LockUser{Reason: "reported_stolen"})).Then(&userv1.UserLocked{
		Reason:   "reported_stolen",
		LockedAt: at(4),
	})
	s.WhenCommand(cmd(5, begin("b", "password"))).ThenRejected(user.CodeTooManyAttempts)
	s.WhenCommand(cmd(5, complete("a", "password", "succeeded", 1))).ThenRejected(user.CodeLocked)
	s.WhenCommand(cmd(5, &userv1.ChangePassword{
		Attempt:           "a",
		CredentialVersion: 1,
		Credential:        "second",
		Authentication:    authenticatedAt(4, "password"),
	})).ThenRejected(user.CodeLocked)
	s.WhenCommand(cmd(5, &userv1.ResetPassword{Token: hash('t'), Credential: "second"})).ThenRejected(user.CodeLocked)
	s.WhenCommand(cmd(70, &userv1.RequestPasswordReset{
		Token:    hash('u'),
		ValidFor: seconds(60),
	})).ThenRejected(user.CodeLocked)
	s.WhenCommand(cmd(6, &userv1.UnlockUser{})).Then(&userv1.UserUnlocked{UnlockedAt: at(6)}).
		WhenCommand(cmd(7, complete("a", "password", "succeeded", 1))).Then(&userv1.AttemptSucceeded{
		Attempt:     "a",
		Factor:      "password",
		Origin:      laptop,
		SucceededAt: at(7),
	})
}

// Unlocking clears failures of both factors. Open attempts may still fail.
func TestUnlockForgetsFailures(t *testing.T) {
	events := protected[:3:3]
	for i := range 5 {
		for _, factor := range []string{"password", "totp"} {
			attempt := fmt.Sprint(factor, i)
			events = append(events, begun(20, attempt, factor), &userv1.AttemptFailed{
				Attempt:  attempt,
				Factor:   factor,
				FailedAt: at(20),
			})
		}
	}

	events = append(events, begun(21, "open", "password"))
	s := given(t, events)
	s.WhenCommand(cmd(21, begin("b", "password"))).ThenRejected(user.CodeTooManyAttempts)
	s.WhenCommand(cmd(21, begin("b", "totp"))).ThenRejected(user.CodeTooManyAttempts)
	unlocked := s.WhenCommand(cmd(22, &userv1.UnlockUser{})).Then(&userv1.UserUnlocked{UnlockedAt: at(22)})
	unlocked.WhenCommand(cmd(22, begin("b", "password"))).Then(begun(22, "b", "password"))
	unlocked.WhenCommand(cmd(22, begin("b", "totp"))).Then(begun(22, "b", "totp"))
	unlocked.WhenCommand(cmd(22, complete("open", "password", "failed", 1))).Then(&userv1.AttemptFailed{
		Attempt:  "open",
		Factor:   "password",
		Origin:   laptop,
		FailedAt: at(22),
	})
}

// Erasing leaves nothing of the state.
func TestForget(t *testing.T) {
	given(t, protected, begun(20, "a", "password"), &userv1.DeviceRemembered{
		Device:       hash('l'),
		RememberedAt: at(21),
	}, &userv1.UserLocked{Reason: "x", LockedAt: at(22)}).
		WhenCommand(cmd(23, &userv1.ForgetUser{})).Then(&userv1.UserErased{ErasedAt: at(23)}).
		ThenState(&userv1.UserState{})
}
