package user_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
)

// A successful attempt clears earlier failures and records the time of the login.
func TestLogin(t *testing.T) {
	given(t, registered).
		WhenCommand(cmd(3, begin("a", "password"))).Then(begun(3, "a", "password")).
		WhenCommand(cmd(4, complete("a", "password", "failed", 1))).
		Then(&userv1.AttemptFailed{Attempt: "a", Factor: "password", Origin: laptop, FailedAt: at(4)}).
		WhenCommand(cmd(5, begin("b", "password"))).Then(begun(5, "b", "password")).
		WhenCommand(cmd(6, complete("b", "password", "succeeded", 1))).
		Then(&userv1.AttemptSucceeded{Attempt: "b", Factor: "password", Origin: laptop, SucceededAt: at(6)}).
		ThenState(&userv1.UserState{
			Status:            userv1.UserStatus_USER_STATUS_ACTIVE,
			Since:             at(1),
			Email:             "email",
			Name:              "name",
			Roles:             []string{"clerk", "customer"},
			RegisteredAt:      at(1),
			Credential:        "first",
			CredentialVersion: 1,
			Password:          &userv1.Guard{CountedAt: at(4)},
			LastLoginAt:       at(6),
		})
}

// An attempt is completed once, in time, and with the factor that it began with.
func TestCompleteOnce(t *testing.T) {
	open := given(t, registered, begun(3, "a", "password"))
	open.WhenCommand(cmd(4, begin("a", "password"))).ThenRejected(user.CodeAttemptExists)
	open.WhenCommand(cmd(4, complete("b", "password", "failed", 1))).ThenRejected(user.CodeAttemptNotFound)
	open.WhenCommand(cmd(62, complete("a", "password", "failed", 1))).Then(&userv1.AttemptFailed{
		Attempt:  "a",
		Factor:   "password",
		Origin:   laptop,
		FailedAt: at(62),
	}).
		WhenCommand(cmd(62, complete("a", "password", "succeeded", 1))).ThenRejected(user.CodeAttemptNotFound)
	open.WhenCommand(cmd(63, complete("a", "password", "succeeded", 1))).ThenRejected(user.CodeAttemptExpired)
	given(t, protected, begun(11, "a", "totp")).
		WhenCommand(cmd(12, withCode(complete("a", "recovery_code", "succeeded", 1), codes[0]))).
		ThenRejected(user.CodeAttemptNotFound)
}

// An attempt that is not completed counts as failed, and the history records it.
func TestExpiredAttemptsCount(t *testing.T) {
	given(t, registered, begun(3, "a", "password"), begun(4, "b", "password")).
		WhenCommand(cmd(63, begin("c", "password"))).
		Then(&userv1.AttemptExpired{Attempt: "a", Factor: "password", NoticedAt: at(63)}, begun(63, "c", "password")).
		WhenCommand(cmd(64, begin("d", "password"))).
		Then(&userv1.AttemptExpired{Attempt: "b", Factor: "password", NoticedAt: at(64)}, begun(64, "d", "password")).
		WhenCommand(cmd(64, begin("e", "password"))).ThenRejected(user.CodeTooManyAttempts)
}

// A withdrawn attempt, in which nothing could be verified, does not count. So an outage does not lock users out.
func TestWithdrawnAttemptsDoNotCount(t *testing.T) {
	for name, past := range map[string][]proto.Message{"a user": registered, "nobody": nil} {
		sim := newSimulation(t, 100, past)
		for i := range 200 {
			sim.mustAccept(begin(fmt.Sprint(i), "password"))
			sim.mustAccept(complete(fmt.Sprint(i), "password", "withdrawn", 0))
		}

		for i := range user.Attempts.DelayAfter {
			sim.mustAccept(begin(fmt.Sprint("f", i), "password"))
		}

		sim.mustReject(user.CodeTooManyAttempts, begin("more", "password"))
		sim.mustAccept(complete("f0", "password", "withdrawn", 0))
		sim.mustReject(user.CodeAttemptNotFound, complete("f0", "password", "withdrawn", 0))
		if sim.do(begin("again", "password")) != "" {
			t.Errorf("%s: a withdrawn attempt still counts", name)
		}
	}
}

// Of 500 simultaneous guesses, no more are allowed than if they were sequential, whatever their results.
func TestParallelGuessesDoNotExceedTheLimit(t *testing.T) {
	for _, factor := range []string{"password", "totp"} {
		sim := newSimulation(t, 100, protected)
		let := 0
		for i := range 500 {
			switch code := sim.do(begin(fmt.Sprint(i), factor)); code {
			case "":
				let++
			case user.CodeTooManyAttempts:
			default:
				t.Fatal(code)
			}
		}

		if let != user.Attempts.DelayAfter {
			t.Errorf("%d of 500 simultaneous guesses with %s were let through, want %d",
				let, factor, user.Attempts.DelayAfter)
		}

		for i := range let {
			sim.mustAccept(complete(fmt.Sprint(i), factor, "failed", 1))
			sim.mustReject(user.CodeTooManyAttempts, begin("more", factor))
		}
	}
}

// fail makes failed attempts as fast as the delays allow, and returns how long they took.
func (sim *simulation) fail(times int, origin *typev1.Origin) time.Duration {
	sim.t.Helper()
	from := sim.now
	for i := range times {
		attempt := fmt.Sprintf("f%d-%d", sim.now.Unix(), i)
		b := begin(attempt, "password")
		b.Origin = origin
		if sim.do(b) != "" {
			sim.now = sim.state.GetPassword().GetRetryAt().AsTime()
			sim.mustAccept(b)
		}

		sim.mustAccept(complete(attempt, "password", "failed", sim.state.GetCredentialVersion()))
	}

	return sim.now.Sub(from)
}

// Delays begin with the fourth consecutive failure and double up to 15 minutes. The state and the message report the
// time of the next possible attempt.
func TestASVS_6_1_1_DelaysGrow(t *testing.T) {
	sim := newSimulation(t, 100, registered)
	sim.fail(4, laptop)
	if waited := sim.now.Sub(at(100).AsTime()); waited != 0 {
		t.Errorf("the first four attempts were delayed by %v", waited)
	}

	for _, wait := range []time.Duration{1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900} {
		wait *= time.Second
		if got := sim.state.GetPassword().GetRetryAt().AsTime().Sub(sim.now); got != wait {
			t.Fatalf("after %d failures the state allows the next attempt in %v, want %v",
				sim.state.GetPassword().GetFailures(), got, wait)
		}

		_, err := decidertest.Decide(user.Aggregate, command{
			Body:        begin("now", "password"),
			CommandInfo: cmd(0, nil).CommandInfo,
		}, &userv1.UserState{Status: userv1.UserStatus_USER_STATUS_LOCKED})
		if r, _ := errors.AsType[*event.Rejection](err); !strings.HasSuffix(r.Message, "try again in 900 s") {
			t.Errorf("a locked user gets %q", r.Message)
		}

		c := cmd(0, begin("now", "password"))
		c.RecordedTime = sim.now
		_, err = decidertest.Decide(user.Aggregate, c, sim.state)
		if r, _ := errors.AsType[*event.Rejection](err); r == nil ||
			!strings.HasSuffix(r.Message, fmt.Sprintf("try again in %d s", wait/time.Second)) {
			t.Errorf("the message is %v, want %v in it", r, wait)
		}

		sim.advance(wait - 1)
		sim.mustReject(user.CodeTooManyAttempts, begin("early", "password"))
		sim.advance(1)
		if took := sim.fail(1, laptop); took != 0 {
			t.Errorf("delayed for another %v", took)
		}
	}
}

// After 100 consecutive failures, even known devices are rejected until the password is reset or the user is unlocked.
// Strangers can cause at most 80 of them.
func TestNIST_3_2_2_AtMost100Failures(t *testing.T) {
	past := registered[:1:1]
	for _, device := range []byte("lmn") {
		past = append(past, &userv1.DeviceRemembered{Device: hash(device), RememberedAt: at(3)})
	}

	for name, ends := range map[string]func(*simulation){
		"unlock": func(sim *simulation) { sim.mustAccept(&userv1.UnlockUser{}) },
		"reset": func(sim *simulation) {
			sim.mustAccept(&userv1.RequestPasswordReset{Token: hash('t'), ValidFor: seconds(60)})
			sim.mustAccept(&userv1.ResetPassword{Token: hash('t'), Credential: "second"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			sim := newSimulation(t, 100, past)
			sim.fail(80, &typev1.Origin{Source: hash('x')})
			sim.fail(10, &typev1.Origin{Device: hash('m')})
			sim.fail(10, &typev1.Origin{Device: hash('n')})
			sim.advance(10_000 * time.Hour)
			sim.mustReject(user.CodeTooManyAttempts, begin("101", "password"))
			ends(sim)
			sim.mustAccept(begin("101", "password"))
			sim.mustAccept(complete("101", "password", "succeeded", sim.state.GetCredentialVersion()))
		})
	}
}

// An attack on an account does not lock its owner out of known devices.
func TestKnownDevicesAreNotDelayed(t *testing.T) {
	sim := newSimulation(t, 100, append(registered[:1:1], &userv1.DeviceRemembered{
		Device:       hash('l'),
		RememberedAt: at(3),
	}))
	stranger := begin("stranger", "password")
	stranger.Origin = &typev1.Origin{Device: hash('x')}
	sim.fail(80, stranger.Origin) // as many as strangers can cause
	sim.advance(10_000 * time.Hour)
	sim.mustReject(user.CodeTooManyAttempts, stranger)
	stranger.Origin = nil
	sim.mustReject(user.CodeTooManyAttempts, stranger)
	sim.mustAccept(begin("owner", "password"))
	sim.mustAccept(complete("owner", "password", "succeeded", 1))
	if sim.state.GetPassword().GetFailures() != 0 || sim.state.GetPassword().GetRetryAt() != nil {
		t.Errorf("a success left failures behind: %v", sim.state.GetPassword())
	}
}

// After ten consecutive failures, a device is treated as unknown until it succeeds itself. Expired attempts count, and
// withdrawn attempts do not.
func TestFailuresOfAKnownDeviceAreLimited(t *testing.T) {
	sim := newSimulation(t, 100, append(registered[:1:1],
		&userv1.DeviceRemembered{Device: hash('l'), RememberedAt: at(3)}))
	sim.mustAccept(begin("expired", "password"))
	sim.advance(time.Hour)
	sim.fail(user.MaxDeviceFailures-2, laptop)
	sim.mustAccept(begin("withdrawn", "password"))
	sim.mustAccept(complete("withdrawn", "password", "withdrawn", 0))
	sim.mustAccept(begin("last", "password"))
	sim.mustReject(user.CodeTooManyAttempts, begin("parallel", "password"))
	sim.mustAccept(complete("last", "password", "failed", 1))
	sim.mustReject(user.CodeTooManyAttempts, begin("more", "password"))

	sim.advance(time.Hour)
	elsewhere := complete("elsewhere", "password", "succeeded", 1)
	elsewhere.Origin = &typev1.Origin{Device: hash('x')}
	sim.mustAccept(&userv1.BeginAttempt{Attempt: "elsewhere", Factor: "password", Origin: elsewhere.GetOrigin()})
	sim.mustAccept(elsewhere)
	if user.IsKnownDevice(sim.state, hash('l')) {
		t.Error("the success of another device has cleared the device's failures")
	}

	sim.mustAccept(begin("own", "password"))
	sim.mustAccept(complete("own", "password", "succeeded", 1))
	if !user.IsKnownDevice(sim.state, hash('l')) {
		t.Error("the device is not known after its own success")
	}
}

// Guessing codes is no faster than guessing passwords, and a known device does not help. A success with one factor does
// not clear the failures of the other.
func TestNIST_3_1_4_CodesLimited(t *testing.T) {
	sim := newSimulation(t, 100, append(protected[:3:3], &userv1.DeviceRemembered{
		Device:       hash('l'),
		RememberedAt: at(20),
	}))
	for i := range user.Attempts.Ceiling - user.Attempts.Reserved {
		factor := []string{"totp", "recovery_code"}[i%2]
		if i >= user.Attempts.DelayAfter {
			sim.mustReject(user.CodeTooManyAttempts, begin(fmt.Sprint(i), factor))
			sim.now = sim.state.GetSecondFactor().GetRetryAt().AsTime()
		}

		sim.mustAccept(begin(fmt.Sprint(i), factor))
		sim.mustAccept(complete(fmt.Sprint(i), factor, "failed", 1))
		sim.mustAccept(begin(fmt.Sprint("p", i), "password"))
		sim.mustAccept(complete(fmt.Sprint("p", i), "password", "succeeded", 1))
	}

	sim.advance(10_000 * time.Hour)
	sim.mustReject(user.CodeTooManyAttempts, begin("more", "totp"))
	sim.mustAccept(begin("p", "password"))
	sim.mustAccept(&userv1.UnlockUser{})
	sim.mustAccept(begin("more", "totp"))
}

// The result of verifying against an older password or seed is rejected.
func TestStaleVersion(t *testing.T) {
	changed := given(t, registered, begun(3, "a", "password"), begun(3, "b", "password"),
		&userv1.PasswordChanged{Credential: "second", CredentialVersion: 2, ChangedAt: at(4)})
	for _, result := range []string{"failed", "succeeded"} {
		changed.WhenCommand(cmd(5, complete("a", "password", result, 1))).ThenRejected(user.CodeCredentialChanged)
		changed.WhenCommand(cmd(5, complete("a", "password", result, 2))).ThenRejected(user.CodeAttemptNotFound)
	}

	changed.WhenCommand(cmd(5, &userv1.RehashPassword{
		Credential:        "again",
		CredentialVersion: 1,
	})).ThenRejected(user.CodeCredentialChanged)
	given(t, protected, begun(20, "a", "totp"), &userv1.TotpRemoved{SecondFactorVersion: 2, RemovedAt: at(21)}).
		WhenCommand(cmd(22, withStep(complete("a", "totp", "succeeded", 1), step(22)))).
		ThenRejected(user.CodeCredentialChanged)
}

// An unknown account behaves like an existing account: the same attempts have the same results at the same times.
func TestASVS_6_3_8_UnknownAccountsAlike(t *testing.T) {
	real := newSimulation(t, 100, registered)
	unknown := newSimulation(t, 100, nil)
	for i := range 130 {
		attempt := fmt.Sprint(i)
		if a, b := real.do(begin(attempt, "password")), unknown.do(begin(attempt, "password")); a != b {
			t.Fatalf("attempt %d: %q for a user, %q for nobody", i, a, b)
		}

		if i%7 != 0 { // some are never completed
			if a, b := real.do(complete(attempt, "password", "failed", 1)), unknown.do(complete(attempt, "password",
				"failed", 0)); a != b {
				t.Fatalf("completing attempt %d: %q for a user, %q for nobody", i, a, b)
			}
		}

		if g, u := real.state.GetPassword(), unknown.state.GetPassword(); !proto.Equal(g, u) {
			t.Fatalf("after attempt %d: %v for a user, %v for nobody", i, g, u)
		}

		wait := time.Duration(i%5) * 300 * time.Second
		real.advance(wait)
		unknown.advance(wait)
	}

	if real.state.GetPassword().GetFailures() < 50 {
		t.Errorf("only %d failures, too few to show much", real.state.GetPassword().GetFailures())
	}
}
