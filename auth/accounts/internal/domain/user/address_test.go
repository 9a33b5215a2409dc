package user_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
)

const elsewhere = "else"

func changeTo(token byte, authenticated int, methods ...string) *userv1.RequestEmailChange {
	return &userv1.RequestEmailChange{
		Email:          elsewhere,
		Token:          hash(token),
		ValidFor:       seconds(100),
		Authentication: authenticatedAt(authenticated, methods...),
		Origin:         laptop,
	}
}

// Changing the address requires a recent login and the mail sent to the new address. Afterwards, a mail that was sent
// to the old address no longer resets the password.
func TestChangeOfAddress(t *testing.T) {
	sim := newSimulation(t, 1000, registered)
	sim.mustReject(user.CodeReauthenticationRequired, changeTo('e', 600, "password"))
	sim.mustAccept(&userv1.RequestPasswordReset{Token: hash('t'), ValidFor: seconds(1000)})
	sim.mustAccept(changeTo('e', 990, "password"))
	if sim.state.GetEmail() != "email" {
		t.Error("the address changed before it was registered")
	}

	sim.mustReject(user.CodeMailSentRecently, changeTo('f', 990, "password"))
	sim.mustReject(user.CodeTokenInvalid, &userv1.ChangeEmail{Token: hash('t')})
	sim.mustAccept(&userv1.ChangeEmail{Token: hash('e')})
	if sim.state.GetEmail() != elsewhere {
		t.Errorf("the address is %s", sim.state.GetEmail())
	}

	sim.mustReject(user.CodeTokenInvalid, &userv1.ResetPassword{Token: hash('t'), Credential: "other"})
	given(t, registered, &userv1.EmailChangeRequested{
		Email:     elsewhere,
		Token:     hash('e'),
		ExpiresAt: at(100),
	}, &userv1.EmailChanged{Email: elsewhere}).
		WhenCommand(cmd(200, &userv1.ChangeEmail{Token: hash('e')})).ThenNothing()
}

// If an attacker who knows the password has requested another address, a new password, a second factor or a lock
// invalidates this request.
func TestDefencesEndTheChangeOfAddress(t *testing.T) {
	for name, defend := range map[string][]proto.Message{
		"another password": {
			begin("b", "password"),
			&userv1.ChangePassword{Attempt: "b", CredentialVersion: 1, Credential: "other"},
		},
		"a reset": {
			&userv1.RequestPasswordReset{Token: hash('t'), ValidFor: seconds(100)},
			&userv1.ResetPassword{Token: hash('t'), Credential: "other"},
		},
		"a second factor": {
			&userv1.BeginTotpEnrolment{Seed: "seed", Authentication: authenticatedAt(990, "password")},
			&userv1.ActivateTotp{
				SecondFactorVersion: 1,
				TotpStep:            step(1000),
				RecoveryCodes:       codes,
				Authentication:      authenticatedAt(990, "password"),
			},
		},
		"a lock": {&userv1.LockUser{Reason: "x"}, &userv1.UnlockUser{}},
	} {
		t.Run(name, func(t *testing.T) {
			sim := newSimulation(t, 1000, registered)
			sim.mustAccept(changeTo('e', 990, "password"))
			for _, c := range defend {
				sim.mustAccept(c)
			}

			sim.mustReject(user.CodeTokenInvalid, &userv1.ChangeEmail{Token: hash('e')})
		})
	}
}

func TestAddressChangeTokenExpires(t *testing.T) {
	given(t, registered).WhenCommand(cmd(10, changeTo('e', 9, "password"))).
		Then(&userv1.EmailChangeRequested{
			Email:       elsewhere,
			Token:       hash('e'),
			ExpiresAt:   at(110),
			Origin:      laptop,
			RequestedAt: at(10),
		}).
		WhenCommand(cmd(110, &userv1.ChangeEmail{Token: hash('e')})).ThenRejected(user.CodeTokenExpired)
}

// Users with a second factor need both factors to change their address or to delete their account.
func TestAddressChangeAndErasureNeedAllFactors(t *testing.T) {
	for _, body := range []proto.Message{
		changeTo('e', 19, "password"),
		&userv1.ForgetUser{Authentication: authenticatedAt(19, "password")},
	} {
		given(t, protected).WhenCommand(cmd(20, body)).ThenRejected(user.CodeReauthenticationRequired)
	}

	given(t, protected).WhenCommand(cmd(20, &userv1.ForgetUser{
		Authentication: authenticatedAt(19, "password", "totp"),
	})).Then(&userv1.UserErased{ErasedAt: at(20)})
}
