package user_test

import (
	"errors"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
)

// histories generates the first commands of an ordinary user, followed by arbitrary commands. Time passes in between.
var histories = rapid.Custom(func(t *rapid.T) []command {
	usual := []command{
		cmd(1, register),
		cmd(5, &userv1.BeginTotpEnrolment{Seed: "seed", Authentication: authenticatedAt(4, "password")}),
		cmd(10, &userv1.ActivateTotp{
			SecondFactorVersion: 1,
			TotpStep:            step(10),
			RecoveryCodes:       codes,
			Authentication:      authenticatedAt(4, "password"),
		}),
	}
	n := rapid.SampledFrom([]int{0, 0, 1, 1, 1, 1, 1, 3, 3, 3}).Draw(t, "usual")
	life, now := usual[:n:n], 70
	for range rapid.IntRange(3, 7).Draw(t, "bursts") {
		for _, body := range burst(t, now) {
			life = append(life, cmd(now, body))
			now += rapid.SampledFrom([]int{0, 0, 0, 1, 30}).Draw(t, "pass")
		}

		now += rapid.SampledFrom([]int{0, 0, 1, 70, 400}).Draw(t, "pass")
	}

	return life
})

// burst returns commands that belong together, or that only make sense one after the other.
func burst(t *rapid.T, now int) []proto.Message {
	attempt := fmt.Sprint(rapid.IntRange(1, 6).Draw(t, "attempt"))
	factor := rapid.SampledFrom([]string{"password", "password", "totp", "recovery_code"}).Draw(t, "factor")
	version := rapid.SampledFrom([]int64{0, 1, 1, 1, 1, 2}).Draw(t, "version")
	recent := authenticatedAt(now-rapid.SampledFrom([]int{0, 0, 0, 400}).Draw(t, "age"), "password", "totp")
	b := begin(attempt, factor)
	b.Origin = rapid.SampledFrom([]*typev1.Origin{nil, laptop}).Draw(t, "origin")
	c := complete(attempt, factor,
		rapid.SampledFrom([]string{"succeeded", "failed", "failed", "withdrawn"}).Draw(t, "result"), version)
	if c.Result == "succeeded" && factor == "totp" {
		c.TotpStep = step(now) + rapid.Int64Range(-2, 2).Draw(t, "step")
	}
	if c.Result == "succeeded" && factor == "recovery_code" {
		c.RecoveryCode = rapid.SampledFrom(codes).Draw(t, "code")
	}

	return rapid.SampledFrom([][]proto.Message{
		{b, c},
		{b, c},
		{b, c, c},
		{b, c},
		{b},
		{b},
		{c},
		{register},
		{&userv1.RehashPassword{Credential: "again", CredentialVersion: version}},
		{
			begin("change", "password"),
			&userv1.ChangePassword{
				Attempt:           "change",
				CredentialVersion: version,
				Credential:        "other",
				Authentication:    recent,
			},
		},
		{
			&userv1.RequestPasswordReset{Token: hash('t'), ValidFor: seconds(100)},
			&userv1.ResetPassword{Token: hash('t'), Credential: "other"},
		},
		{
			&userv1.RemoveTotp{Authentication: recent},
			&userv1.BeginTotpEnrolment{Seed: "other", Authentication: recent},
			&userv1.ActivateTotp{
				SecondFactorVersion: 3,
				TotpStep:            step(now),
				RecoveryCodes:       codes,
				Authentication:      recent,
			},
		},
		{&userv1.ReplaceRecoveryCodes{RecoveryCodes: codes[:1], Authentication: recent}},
		{&userv1.RememberDevice{Device: hash('l')}},
		{&userv1.SetRoles{Roles: rapid.SampledFrom([][]string{nil, {"customer"}, {"admin"}}).Draw(t, "roles")}},
		{&userv1.RenameUser{Name: "other"}},
		{&userv1.SetLanguage{Language: "de"}},
		{
			&userv1.RequestEmailChange{Email: "else", Token: hash('e'), ValidFor: seconds(100), Authentication: recent},
			&userv1.ChangeEmail{Token: hash('e')},
		},
		{&userv1.LockUser{Reason: "x"}, &userv1.UnlockUser{}},
		{&userv1.UnlockUser{}},
	}).Draw(t, "burst")
}

// Users satisfy the laws of every decider, and three more. An attempt ends once. The time steps of a seed are used once
// each, in order. A recovery code is used once.
func TestLaws(t *testing.T) {
	reached := map[userv1.UserStatus]int{}
	happened := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		events := decidertest.Laws(t, user.Aggregate, histories.Draw(t, "life")...)
		open := map[string]bool{}
		last := int64(0)
		left := map[string]bool{}
		s := user.Aggregate.Fold()
		for _, e := range events {
			happened[string(e.ProtoReflect().Descriptor().Name())]++
			ended := func(attempt, factor string) {
				key := attempt + factor
				if !open[key] {
					t.Fatalf("attempt %s ended, but was not open", key)
				}

				delete(open, key)
			}
			switch e := e.(type) {
			case *userv1.AttemptBegun:
				if s.GetStatus() == userv1.UserStatus_USER_STATUS_LOCKED {
					t.Fatal("an attempt began although the user is locked")
				}

				open[e.GetAttempt()+e.GetFactor()] = true
			case *userv1.AttemptFailed:
				ended(e.GetAttempt(), e.GetFactor())
			case *userv1.AttemptWithdrawn:
				ended(e.GetAttempt(), e.GetFactor())
			case *userv1.AttemptExpired:
				ended(e.GetAttempt(), e.GetFactor())
			case *userv1.AttemptSucceeded:
				if s.GetStatus() != userv1.UserStatus_USER_STATUS_ACTIVE {
					t.Fatalf("an attempt succeeded although the user is %v", s.GetStatus())
				}

				ended(e.GetAttempt(), e.GetFactor())
				if e.GetFactor() == "totp" && e.GetTotpStep() <= last {
					t.Fatalf("time step %d was used after %d", e.GetTotpStep(), last)
				}

				last = max(last, e.GetTotpStep())
				if e.GetFactor() == "recovery_code" && !left[string(e.GetRecoveryCode())] {
					t.Fatalf("recovery code %s was used, but did not exist", e.GetRecoveryCode())
				}

				delete(left, string(e.GetRecoveryCode()))
			case *userv1.TotpActivated:
				last = e.GetTotpStep()
				left = set(e.GetRecoveryCodes())
			case *userv1.RecoveryCodesReplaced:
				left = set(e.GetRecoveryCodes())
			case *userv1.TotpRemoved:
				left = nil
			}

			s = user.Aggregate.Evolve(s, e)
		}

		reached[s.GetStatus()]++
		for _, end := range []proto.Message{&userv1.LockUser{Reason: "x"}} {
			over, err := decidertest.Decide(user.Aggregate, cmd(10_000, end), s)
			if _, rejected := errors.AsType[*event.Rejection](err); err != nil && !rejected {
				t.Fatal(err)
			}

			s := user.Aggregate.Evolve(s, over...)
			reached[s.GetStatus()]++
			if _, err := decidertest.Decide(user.Aggregate, cmd(100_000, begin("last", "password")),
				s); len(over) > 0 && err == nil {
				t.Fatalf("an attempt may begin after %T", end)
			}
		}
	})
	t.Logf("histories by status: %v", reached)
	t.Logf("events: %v", happened)
	if testing.Short() { // with a fifth of the histories, some cases may be missing
		return
	}

	for status, name := range userv1.UserStatus_name {
		if reached[userv1.UserStatus(status)] == 0 {
			t.Errorf("no history led to %s: the generator does not cover this status", name)
		}
	}

	for _, e := range []string{
		"AttemptBegun", "AttemptFailed", "AttemptWithdrawn", "AttemptExpired",
		"AttemptSucceeded", "TotpActivated",
	} {
		if happened[e] == 0 {
			t.Errorf("%s never happened: the generator does not cover this event", e)
		}
	}
}

func set(codes [][]byte) map[string]bool {
	s := map[string]bool{}
	for _, c := range codes {
		s[string(c)] = true
	}

	return s
}
