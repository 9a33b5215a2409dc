package user_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
)

// Every command has the documented result in every status. In the table, "" means accepted with events, "-" means
// accepted without events, and any other value is a rejection code.
func TestEveryCommandInEveryStatus(t *testing.T) {
	open := &userv1.AttemptBegun{Attempt: "a", Factor: "password", BegunAt: at(3), ExpiresAt: at(63)}
	histories := []struct {
		name   string
		events []proto.Message
	}{
		{"absent", []proto.Message{open}},
		{"active", append(registered[:1:1], open)},
		{"locked", append(registered[:1:1], open, locked[1])},
	}
	owner := func(code string) [3]string { return [3]string{user.CodeNotFound, code, user.CodeLocked} }
	for _, tc := range []struct {
		body proto.Message
		want [3]string
	}{
		{register, [3]string{"", user.CodeAlreadyRegistered, user.CodeAlreadyRegistered}},
		{begin("b", "password"), [3]string{"", "", user.CodeTooManyAttempts}},
		{begin("b", "totp"), [3]string{user.CodeNotFound, user.CodeTotpNotActive, user.CodeTooManyAttempts}},
		{complete("a", "password", "failed", 1), [3]string{user.CodeCredentialChanged, "", user.CodeLocked}},
		{complete("a", "password", "failed", 0), [3]string{"", user.CodeCredentialChanged, user.CodeLocked}},
		{complete("a", "password", "succeeded", 0), owner(user.CodeCredentialChanged)},
		{complete("a", "password", "succeeded", 1), [3]string{user.CodeCredentialChanged, "", user.CodeLocked}},
		{complete("a", "totp", "failed", 0), owner(user.CodeAttemptNotFound)},
		{complete("a", "password", "withdrawn", 0), [3]string{}},
		{
			complete("b", "password", "withdrawn", 0),
			[3]string{user.CodeAttemptNotFound, user.CodeAttemptNotFound, user.CodeAttemptNotFound},
		},
		{&userv1.RehashPassword{Credential: "again", CredentialVersion: 1}, owner("")},
		{
			&userv1.ChangePassword{
				Attempt:           "a",
				CredentialVersion: 1,
				Credential:        "second",
				Authentication:    authenticatedAt(90, "password"),
			},
			owner(""),
		},
		{&userv1.RequestPasswordReset{Token: hash('t'), ValidFor: seconds(60)}, owner("")},
		{&userv1.ResetPassword{Token: hash('t'), Credential: "second"}, owner(user.CodeTokenInvalid)},
		{&userv1.BeginTotpEnrolment{Seed: "seed", Authentication: authenticatedAt(90, "password")}, owner("")},
		{
			&userv1.ActivateTotp{
				SecondFactorVersion: 1,
				TotpStep:            step(100),
				RecoveryCodes:       codes,
				Authentication:      authenticatedAt(90, "password"),
			},
			owner(user.CodeTotpNotEnrolled),
		},
		{&userv1.RemoveTotp{Authentication: authenticatedAt(90, "password")}, owner(user.CodeTotpNotActive)},
		{&userv1.RemoveTotp{}, [3]string{user.CodeNotFound, user.CodeTotpNotActive, user.CodeTotpNotActive}},
		{
			&userv1.ReplaceRecoveryCodes{RecoveryCodes: codes, Authentication: authenticatedAt(90, "password")},
			owner(user.CodeTotpNotActive),
		},
		{&userv1.RememberDevice{Device: hash('l')}, owner("")},
		{&userv1.SetRoles{Roles: []string{"clerk"}}, [3]string{user.CodeNotFound, "", ""}},
		{&userv1.LockUser{Reason: "x"}, [3]string{user.CodeNotFound, "", "-"}},
		{&userv1.UnlockUser{}, [3]string{user.CodeNotFound, "-", ""}},
		{&userv1.CheckUser{}, owner("-")},
		{&userv1.RenameUser{Name: "other"}, owner("")},
		{&userv1.SetLanguage{Language: "de"}, owner("")},
		{
			&userv1.RequestEmailChange{
				Email:          "else",
				Token:          hash('e'),
				ValidFor:       seconds(60),
				Authentication: authenticatedAt(90, "password"),
			},
			owner(""),
		},
		{&userv1.ChangeEmail{Token: hash('e')}, owner(user.CodeTokenInvalid)},
		{&userv1.ForgetUser{Authentication: authenticatedAt(90, "password")}, owner("")},
		{&userv1.ForgetUser{}, [3]string{user.CodeNotFound, "", ""}},
	} {
		for i, h := range histories {
			// Attempts must be completed while they are open. All other commands come later.
			n := 100
			if _, ok := tc.body.(*userv1.CompleteAttempt); ok {
				n = 20
			}

			if _, ok := tc.body.(*userv1.ChangePassword); ok {
				n = 20
			}

			t.Run(string(tc.body.ProtoReflect().Descriptor().Name())+"/"+h.name, func(t *testing.T) {
				switch when := given(t, h.events).WhenCommand(cmd(n, tc.body)); tc.want[i] {
				case "":
					expectEvents(t, h.events, cmd(n, tc.body))
				case "-":
					when.ThenNothing()
				default:
					when.ThenRejected(tc.want[i])
				}
			})
		}
	}
}

func expectEvents(t *testing.T, events []proto.Message, c command) {
	t.Helper()
	if got, err := decidertest.Decide(user.Aggregate, c, user.Aggregate.Fold(events...)); err != nil || len(got) == 0 {
		t.Errorf("%d events, %v", len(got), err)
	}
}

// Input that the schema's rules exclude leads to an error rather than a rejection.
func TestNotACommand(t *testing.T) {
	given(t, registered).WhenCommand(cmd(3, registered[0])).ThenFails(event.ErrUnknownType)
}
