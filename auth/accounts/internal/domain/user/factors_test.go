package user_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
)

// A second factor is activated with a code for the latest seed, before the enrolment expires.
func TestEnrolTotp(t *testing.T) {
	activate := func(version, step int64) *userv1.ActivateTotp {
		return &userv1.ActivateTotp{
			SecondFactorVersion: version,
			TotpStep:            step,
			RecoveryCodes:       codes,
			Authentication:      authenticatedAt(4, "password"),
			Origin:              laptop,
		}
	}
	enrolled := given(t, registered).
		WhenCommand(cmd(5, &userv1.BeginTotpEnrolment{
			Seed:           "seed",
			Authentication: authenticatedAt(4, "password"),
			Origin:         laptop,
		})).Then(protected[1])
	// A seed becomes the second factor only after a code has confirmed it.
	enrolled.WhenCommand(cmd(6, begin("a", "totp"))).ThenRejected(user.CodeTotpNotActive)
	enrolled.WhenCommand(cmd(10, activate(2, step(10)))).ThenRejected(user.CodeCredentialChanged)
	enrolled.WhenCommand(cmd(10, activate(1, step(10)))).Then(protected[2]).
		ThenState(&userv1.UserState{
			Status:              userv1.UserStatus_USER_STATUS_ACTIVE,
			Since:               at(1),
			Email:               "email",
			Name:                "name",
			Roles:               []string{"clerk", "customer"},
			RegisteredAt:        at(1),
			Credential:          "first",
			CredentialVersion:   1,
			Totp:                &userv1.Totp{Seed: "seed", Active: true, LastStep: step(10)},
			SecondFactorVersion: 1,
			RecoveryCodes:       codes,
			SessionsEndedAt:     at(10),
			SessionKept:         laptop.GetSession(),
		})
	late := activate(1, step(905))
	late.Authentication = authenticatedAt(900, "password")
	enrolled.WhenCommand(cmd(905, late)).ThenRejected(user.CodeTotpEnrolmentExpired)
	enrolled.WhenCommand(cmd(904, late)).Then(&userv1.TotpActivated{
		TotpStep:      step(905),
		RecoveryCodes: codes,
		Origin:        laptop,
		ActivatedAt:   at(904),
	})
	// Another enrolment replaces the first, and a code verified against the first seed activates nothing.
	enrolled.WhenCommand(cmd(7, &userv1.BeginTotpEnrolment{
		Seed:           "other",
		Authentication: authenticatedAt(4, "password"),
	})).
		Then(&userv1.TotpEnrolmentBegun{Seed: "other", SecondFactorVersion: 2, ExpiresAt: at(907), BegunAt: at(7)}).
		WhenCommand(cmd(10, activate(1, step(10)))).ThenRejected(user.CodeCredentialChanged)
	again := authenticatedAt(11, "password", "totp")
	given(t, protected).WhenCommand(cmd(12, &userv1.BeginTotpEnrolment{
		Seed:           "other",
		Authentication: again,
	})).ThenRejected(user.CodeTotpAlreadyActive)
	given(t, protected).WhenCommand(cmd(12, &userv1.ActivateTotp{
		SecondFactorVersion: 1,
		TotpStep:            step(42),
		RecoveryCodes:       codes,
		Authentication:      again,
	})).ThenRejected(user.CodeTotpAlreadyActive)
}

// A code works once. It uses up its time step and all earlier ones, also for parallel attempts, and so does the code
// that activates the factor.
func TestASVS_6_5_1_TOTPOnce(t *testing.T) {
	open := given(t, protected, begun(100, "a", "totp"), begun(100, "b", "totp"))
	for n, code := range map[int64]string{
		step(10): user.CodeTotpCodeUsed, step(10) - 1: user.CodeTotpCodeUsed,
		step(100) + user.TotpTolerance + 1: user.CodeTotpCodeNotCurrent,
	} {
		open.WhenCommand(cmd(101, withStep(complete("a", "totp", "succeeded", 1), n))).ThenRejected(code)
	}

	used := open.WhenCommand(cmd(101, withStep(complete("a", "totp", "succeeded", 1), step(101)))).
		Then(&userv1.AttemptSucceeded{
			Attempt:     "a",
			Factor:      "totp",
			TotpStep:    step(101),
			Origin:      laptop,
			SucceededAt: at(101),
		})
	used.WhenCommand(cmd(102, withStep(complete("b", "totp", "succeeded", 1), step(101)))).
		ThenRejected(user.CodeTotpCodeUsed)
	used.WhenCommand(cmd(102, withStep(complete("b", "totp", "succeeded", 1), step(101)-1))).
		ThenRejected(user.CodeTotpCodeUsed)
	used.WhenCommand(cmd(102, withStep(complete("b", "totp", "succeeded", 1), step(101)+1))).
		Then(&userv1.AttemptSucceeded{
			Attempt:     "b",
			Factor:      "totp",
			TotpStep:    step(101) + 1,
			Origin:      laptop,
			SucceededAt: at(102),
		})
	given(t, protected, begun(1000, "a", "totp")).
		WhenCommand(cmd(1001, withStep(complete("a", "totp", "succeeded", 1), step(1001)-user.TotpTolerance-1))).
		ThenRejected(user.CodeTotpCodeNotCurrent)
	// After the factor has been removed and replaced, time steps count from the code that activates the new one.
	given(t, protected).WhenCommand(cmd(12, &userv1.RemoveTotp{
		Authentication: authenticatedAt(11, "password", "recovery_code"),
		Origin:         laptop,
	})).
		Then(&userv1.TotpRemoved{
			SecondFactorVersion: 2,
			Origin:              laptop,
			RemovedAt:           at(12),
		}).ThenState(func() *userv1.UserState {
		s := user.Aggregate.Fold(registered...)
		s.SecondFactorVersion = 2
		s.SessionsEndedAt = at(10)
		s.SessionKept = laptop.GetSession()
		return s
	}())
}

// A recovery code works once, and not after it has been replaced.
func TestASVS_6_5_1_RecoveryCodeOnce(t *testing.T) {
	open := given(t, protected, begun(20, "a", "recovery_code"), begun(20, "b", "recovery_code"))
	used := open.WhenCommand(cmd(21, withCode(complete("a", "recovery_code", "succeeded", 1), codes[1]))).
		Then(&userv1.AttemptSucceeded{
			Attempt:      "a",
			Factor:       "recovery_code",
			RecoveryCode: codes[1],
			Origin:       laptop,
			SucceededAt:  at(21),
		})
	used.WhenCommand(cmd(22, withCode(complete("b", "recovery_code", "succeeded", 1), codes[1]))).
		ThenRejected(user.CodeRecoveryCodeInvalid)
	used.WhenCommand(cmd(22, withCode(complete("b", "recovery_code", "succeeded", 1), hash('x')))).
		ThenRejected(user.CodeRecoveryCodeInvalid)
	replaced := used.WhenCommand(cmd(23, &userv1.ReplaceRecoveryCodes{
		RecoveryCodes:  [][]byte{hash('9')},
		Authentication: authenticatedAt(21, "password", "recovery_code"),
		Origin:         laptop,
	})).
		Then(&userv1.RecoveryCodesReplaced{RecoveryCodes: [][]byte{hash('9')}, Origin: laptop, ReplacedAt: at(23)})
	replaced.WhenCommand(cmd(24, withCode(complete("b", "recovery_code", "succeeded", 1), codes[0]))).
		ThenRejected(user.CodeRecoveryCodeInvalid)
	replaced.WhenCommand(cmd(24, withCode(complete("b", "recovery_code", "succeeded", 1), hash('9')))).
		Then(&userv1.AttemptSucceeded{
			Attempt:      "b",
			Factor:       "recovery_code",
			RecoveryCode: hash('9'),
			Origin:       laptop,
			SucceededAt:  at(24),
		})
}

// Changing factors requires an authentication within the last five minutes, with every factor that the user has.
func TestASVS_7_5_1_FactorChangesNeedFullAuthentication(t *testing.T) {
	for name, change := range map[string]func(*typev1.Authentication) proto.Message{
		"begin": func(a *typev1.Authentication) proto.Message {
			return &userv1.BeginTotpEnrolment{Seed: "s", Authentication: a}
		},
		"activate": func(a *typev1.Authentication) proto.Message {
			return &userv1.ActivateTotp{SecondFactorVersion: 1, TotpStep: 1, Authentication: a}
		},
		"remove": func(a *typev1.Authentication) proto.Message { return &userv1.RemoveTotp{Authentication: a} },
		"replace": func(a *typev1.Authentication) proto.Message {
			return &userv1.ReplaceRecoveryCodes{RecoveryCodes: codes, Authentication: a}
		},
	} {
		for _, tc := range []struct {
			name   string
			events []proto.Message
			a      *typev1.Authentication
			ok     bool
		}{
			{"without the second factor", protected, authenticatedAt(999, "password"), false},
			{"without the password", protected, authenticatedAt(999, "totp", "recovery_code"), false},
			{"too old", protected, authenticatedAt(699, "password", "totp"), false},
			{"to come", protected, authenticatedAt(1061, "password", "totp"), false},
			{"none", protected, &typev1.Authentication{}, false},
			{
				"before the password was replaced",
				append(protected[:3:3], &userv1.PasswordReset{Credential: "n", CredentialVersion: 2, ResetAt: at(950)}),
				authenticatedAt(949, "password", "totp"),
				false,
			},
			{"none of the factors", registered, authenticatedAt(999, "recovery_code"), false},
			{"just recent enough", protected, authenticatedAt(700, "password", "totp"), true},
			{"with a recovery code", protected, authenticatedAt(999, "password", "recovery_code"), true},
			{"by a clock ahead of ours", protected, authenticatedAt(1060, "password", "totp"), true},
			{
				"after the password was replaced",
				append(protected[:3:3], &userv1.PasswordReset{Credential: "n", CredentialVersion: 2, ResetAt: at(950)}),
				authenticatedAt(950, "password", "totp"),
				true,
			},
			{"all that there are", registered, authenticatedAt(999, "password"), true},
		} {
			t.Run(name+"/"+tc.name, func(t *testing.T) {
				sim := newSimulation(t, 1000, tc.events)
				if code := sim.do(change(tc.a)); (code != user.CodeReauthenticationRequired) != tc.ok {
					t.Errorf(
						"got the code %q; want reauthentication to be required only for an insufficient "+
							"authentication", code)
				}
			})
		}
	}
}

// Users with a role that requires the second factor cannot remove the factor. The state records the requirement.
func TestASVS_6_3_3_RoleDemandsMFA(t *testing.T) {
	auditor := given(t, protected).WhenCommand(cmd(20, &userv1.SetRoles{
		Roles: []string{"customer", "auditor"},
	})).Then(&userv1.RolesSet{Roles: []string{"auditor", "customer"}, SetAt: at(20)})
	if !auditor.State().GetMfaRequired() {
		t.Error("an auditor needs no second factor")
	}

	remove := cmd(22, &userv1.RemoveTotp{Authentication: authenticatedAt(21, "password", "totp"), Origin: laptop})
	auditor.WhenCommand(remove).ThenRejected(user.CodeMFARequired)
	customer := auditor.WhenCommand(cmd(21, &userv1.SetRoles{Roles: []string{"customer"}})).Then(&userv1.RolesSet{
		Roles: []string{"customer"},
		SetAt: at(21),
	})
	if customer.State().GetMfaRequired() {
		t.Error("a customer needs a second factor")
	}

	customer.WhenCommand(remove).Then(&userv1.TotpRemoved{SecondFactorVersion: 2, Origin: laptop, RemovedAt: at(22)})
	first := proto.CloneOf(register)
	first.Roles = []string{"admin"}
	sim := newSimulation(t, 1, nil)
	sim.mustAccept(first)
	if !sim.state.GetMfaRequired() {
		t.Error("an administrator needs no second factor")
	}
}

// Operators can remove the second factor of users who have lost it, whatever their roles require. This immediately ends
// all sessions, and changes nothing else.
func TestOperatorsResetTheSecondFactor(t *testing.T) {
	auditor := append(protected[:3:3], &userv1.RolesSet{Roles: []string{"auditor"}, SetAt: at(11)})
	reset := given(t, auditor).WhenCommand(cmd(20, &userv1.RemoveTotp{})).Then(&userv1.UserLocked{
		Reason:   "second_factor_reset",
		LockedAt: at(20),
	},
		&userv1.TotpRemoved{SecondFactorVersion: 2, RemovedAt: at(20)}, &userv1.UserUnlocked{UnlockedAt: at(20)})
	reset.ThenState(func() *userv1.UserState {
		s := user.Aggregate.Fold(append(registered[:1:1], &userv1.RolesSet{
			Roles: []string{"auditor"},
			SetAt: at(11),
		})...)
		s.Since = at(20)
		s.SessionsEndedAt = at(20)
		s.SecondFactorVersion = 2
		return s
	}())
	reset.WhenCommand(cmd(21, &userv1.RemoveTotp{})).ThenRejected(user.CodeTotpNotActive)
	// A locked user remains locked.
	given(t, protected, &userv1.UserLocked{
		Reason:   "reported_stolen",
		LockedAt: at(15),
	}).WhenCommand(cmd(20, &userv1.RemoveTotp{})).
		Then(&userv1.TotpRemoved{SecondFactorVersion: 2, RemovedAt: at(20)})
}
