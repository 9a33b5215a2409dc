package user_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
)

// Changing the password requires an attempt with the current one, which permits only that change.
func TestASVS_6_2_3_ChangeNeedsCurrentPassword(t *testing.T) {
	change := func(attempt string, version int64) *userv1.ChangePassword {
		return &userv1.ChangePassword{
			Attempt:           attempt,
			CredentialVersion: version,
			Credential:        "second",
			Authentication:    authenticatedAt(1, "password"),
			Origin:            laptop,
		}
	}
	s := given(t, registered)
	s.WhenCommand(cmd(3, change("a", 1))).ThenRejected(user.CodeAttemptNotFound)
	open := given(t, registered, &userv1.PasswordResetRequested{
		Token:       hash('t'),
		ExpiresAt:   at(99),
		RequestedAt: at(3),
	}, begun(3, "a", "password"), begun(3, "b", "password"))
	open.WhenCommand(cmd(4, change("a", 2))).ThenRejected(user.CodeCredentialChanged)
	open.WhenCommand(cmd(63, change("a", 1))).ThenRejected(user.CodeAttemptExpired)
	changed := open.WhenCommand(cmd(4, change("a", 1))).Then(
		&userv1.AttemptSucceeded{Attempt: "a", Factor: "password", Origin: laptop, SucceededAt: at(4)},
		&userv1.PasswordChanged{
			Credential:        "second",
			CredentialVersion: 2,
			Origin:            laptop,
			ChangedAt:         at(4),
		})
	changed.ThenState(&userv1.UserState{
		Status:            userv1.UserStatus_USER_STATUS_ACTIVE,
		Since:             at(1),
		Email:             "email",
		Name:              "name",
		Roles:             []string{"clerk", "customer"},
		RegisteredAt:      at(1),
		Credential:        "second",
		CredentialVersion: 2,
		PasswordChangedAt: at(4),
		SessionsEndedAt:   at(4),
		SessionKept:       laptop.GetSession(),
		LastLoginAt:       at(4),
	})
	changed.WhenCommand(cmd(5, change("a", 2))).ThenRejected(user.CodeAttemptNotFound)
	// The change invalidates earlier attempts and resets.
	changed.WhenCommand(cmd(5, change("b", 2))).ThenRejected(user.CodeAttemptNotFound)
	changed.WhenCommand(cmd(5, &userv1.ResetPassword{
		Token:      hash('t'),
		Credential: "third",
	})).ThenRejected(user.CodeTokenInvalid)
}

// A session that began before the second factor was set up cannot change the password, which would lock the owner out.
func TestChangeNeedsTheSecondFactor(t *testing.T) {
	change := &userv1.ChangePassword{
		Attempt:           "a",
		CredentialVersion: 1,
		Credential:        "second",
		Authentication:    authenticatedAt(9, "password"),
	}
	open := given(t, protected, begun(20, "a", "password"))
	open.WhenCommand(cmd(21, change)).ThenRejected(user.CodeReauthenticationRequired)
	change = proto.CloneOf(change)
	change.Authentication = authenticatedAt(9, "password", "totp") // however long ago
	open.WhenCommand(cmd(21, change)).Then(&userv1.AttemptSucceeded{
		Attempt:     "a",
		Factor:      "password",
		SucceededAt: at(21),
	},
		&userv1.PasswordChanged{Credential: "second", CredentialVersion: 2, ChangedAt: at(21)})
}

// Re-encoding a password keeps its version, so results of verifying against the old encoding remain valid.
func TestRehash(t *testing.T) {
	given(t, registered, begun(3, "a", "password")).
		WhenCommand(cmd(4, &userv1.RehashPassword{
			Credential:        "again",
			CredentialVersion: 1,
		})).Then(&userv1.PasswordRehashed{Credential: "again", RehashedAt: at(4)}).
		WhenCommand(cmd(5, complete("a", "password", "succeeded", 1))).Then(&userv1.AttemptSucceeded{
		Attempt:     "a",
		Factor:      "password",
		Origin:      laptop,
		SucceededAt: at(5),
	}).
		ThenState(&userv1.UserState{
			Status:            userv1.UserStatus_USER_STATUS_ACTIVE,
			Since:             at(1),
			Email:             "email",
			Name:              "name",
			Roles:             []string{"clerk", "customer"},
			RegisteredAt:      at(1),
			Credential:        "again",
			CredentialVersion: 1,
			Password:          &userv1.Guard{},
			LastLoginAt:       at(5),
		})
}

// A reset keeps the second factor and its failures, but forgets devices: one of them may belong to somebody who knew
// the password.
func TestASVS_6_4_3_ResetKeepsMFA(t *testing.T) {
	before := given(t, protected, &userv1.DeviceRemembered{Device: hash('l'), RememberedAt: at(15)},
		begun(20, "a", "totp"), &userv1.AttemptFailed{Attempt: "a", Factor: "totp", FailedAt: at(21)},
		begun(22, "b", "password"), &userv1.AttemptFailed{Attempt: "b", Factor: "password", FailedAt: at(23)})
	request := &userv1.RequestPasswordReset{Token: hash('t'), ValidFor: seconds(100), Origin: laptop}
	reset := &userv1.ResetPassword{Token: hash('t'), Credential: "second", Origin: laptop}
	requested := before.WhenCommand(cmd(30, request)).Then(&userv1.PasswordResetRequested{
		Token:       hash('t'),
		ExpiresAt:   at(130),
		Origin:      laptop,
		RequestedAt: at(30),
	})
	requested.WhenCommand(cmd(89, &userv1.RequestPasswordReset{
		Token:    hash('u'),
		ValidFor: seconds(100),
		Origin:   laptop,
	})).ThenRejected(user.CodeMailSentRecently)
	requested.WhenCommand(cmd(130, reset)).ThenRejected(user.CodeTokenExpired)
	requested.WhenCommand(cmd(31, &userv1.ResetPassword{
		Token:      hash('x'),
		Credential: "second",
	})).ThenRejected(user.CodeTokenInvalid)
	done := requested.WhenCommand(cmd(129, reset)).Then(&userv1.PasswordReset{
		Credential:        "second",
		CredentialVersion: 2,
		Origin:            laptop,
		ResetAt:           at(129),
	})
	done.ThenState(&userv1.UserState{
		Status:              userv1.UserStatus_USER_STATUS_ACTIVE,
		Since:               at(1),
		Email:               "email",
		Name:                "name",
		Roles:               []string{"clerk", "customer"},
		RegisteredAt:        at(1),
		Credential:          "second",
		CredentialVersion:   2,
		PasswordChangedAt:   at(129),
		SessionsEndedAt:     at(129),
		Totp:                &userv1.Totp{Seed: "seed", Active: true, LastStep: step(10)},
		SecondFactorVersion: 1,
		RecoveryCodes:       codes,
		SecondFactor:        &userv1.Guard{Failures: 1, CountedAt: at(21)},
	})
	done.WhenCommand(cmd(130, reset)).ThenRejected(user.CodeTokenInvalid)
}

// Owners whose mail was lost can request another one after a minute. Strangers can cause only a few mails, and cannot
// invalidate the owner's links. The use of one link invalidates the others.
func TestResetsOfOthersKeepTheToken(t *testing.T) {
	requestReset := func(token byte, from *typev1.Origin) *userv1.RequestPasswordReset {
		return &userv1.RequestPasswordReset{Token: hash(token), ValidFor: seconds(1800), Origin: from}
	}
	stranger := &typev1.Origin{Source: hash('x'), Device: hash('x')}
	sim := newSimulation(t, 100, append(registered[:1:1], &userv1.DeviceRemembered{
		Device:       hash('l'),
		RememberedAt: at(3),
	}))
	sim.mustAccept(requestReset('a', stranger))
	for _, token := range []byte("bc") {
		sim.advance(59 * time.Second)
		sim.mustReject(user.CodeMailSentRecently, requestReset(token, stranger))
		sim.advance(time.Second)
		sim.mustAccept(requestReset(token, stranger))
	}

	for range 12 {
		sim.advance(time.Minute)
		sim.mustReject(user.CodeMailSentRecently, requestReset('d', stranger))
		sim.mustReject(user.CodeMailSentRecently, requestReset('d', nil))
	}

	sim.advance(time.Minute)
	sim.mustAccept(requestReset('d', stranger))
	sim.advance(59 * time.Second)
	sim.mustReject(user.CodeMailSentRecently, requestReset('e', laptop))
	sim.advance(time.Second)
	for _, token := range []byte("efg") {
		sim.mustAccept(requestReset(token, laptop))
		sim.advance(time.Minute)
	}

	sim.advance(11 * time.Minute)
	sim.mustReject(user.CodeTokenExpired, &userv1.ResetPassword{Token: hash('a'), Credential: "second"})
	sim.mustAccept(requestReset('h', laptop)) // removes the expired token
	sim.mustReject(user.CodeTokenInvalid, &userv1.ResetPassword{Token: hash('a'), Credential: "second"})
	sim.mustAccept(&userv1.ResetPassword{Token: hash('b'), Credential: "second"})
	sim.mustReject(user.CodeTokenInvalid, &userv1.ResetPassword{Token: hash('h'), Credential: "third"})
}

// A request that is repeated because its outcome was lost is accepted, without an event, for as long as its token
// works.
func TestRepeatedResetsAreAccepted(t *testing.T) {
	request := &userv1.RequestPasswordReset{Token: hash('t'), ValidFor: seconds(100)}
	requested := given(t, registered).WhenCommand(cmd(30, request)).Then(&userv1.PasswordResetRequested{
		Token:       hash('t'),
		ExpiresAt:   at(130),
		RequestedAt: at(30),
	})
	requested.WhenCommand(cmd(31, request)).Then()
	requested.WhenCommand(cmd(129, request)).Then()
	requested.WhenCommand(cmd(31, &userv1.RequestPasswordReset{
		Token:    hash('u'),
		ValidFor: seconds(100),
	})).ThenRejected(user.CodeMailSentRecently)
	given(t, registered, &userv1.PasswordResetRequested{
		Token:       hash('t'),
		ExpiresAt:   at(130),
		RequestedAt: at(30),
	}, &userv1.UserLocked{Reason: "x", LockedAt: at(31)}).
		WhenCommand(cmd(32, request)).ThenRejected(user.CodeLocked)
}
