package user_test

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
)

type command = decidertest.Command

var epoch = time.Date(1997, 1, 1, 0, 0, 0, 0, time.UTC)

// at returns the n-th second. Each command and event of a test uses a different second, so that a wrong time is
// detected.
func at(n int) *timestamppb.Timestamp {
	return timestamppb.New(epoch.Add(time.Duration(n) * time.Second))
}

// cmd returns a command that is recorded in the n-th second. Its Time is years later, and must not affect decisions.
func cmd(n int, body proto.Message) command {
	return command{
		CommandInfo: decider.CommandInfo{
			Stream:       "user-1",
			Time:         epoch.AddDate(5, 0, 0),
			RecordedTime: at(n).AsTime(),
			Principal:    "service:identity",
		},
		Body: body,
	}
}

func hash(c byte) []byte { return bytes.Repeat([]byte{c}, 32) }

func seconds(n int) *durationpb.Duration { return durationpb.New(time.Duration(n) * time.Second) }

// step returns the time step of the n-th second.
func step(n int) int64 { return at(n).GetSeconds() / 30 }

var (
	laptop = &typev1.Origin{Source: hash('s'), Device: hash('l'), DeviceLabel: "laptop"}
	codes  = [][]byte{hash('1'), hash('2'), hash('3')}
)

// authenticatedAt returns an authentication in the n-th second.
func authenticatedAt(n int, methods ...string) *typev1.Authentication {
	return &typev1.Authentication{Session: "session-1", AuthenticatedAt: at(n), Methods: methods}
}

// begin and complete return the commands of a login.
func begin(attempt, factor string) *userv1.BeginAttempt {
	return &userv1.BeginAttempt{Attempt: attempt, Factor: factor, Origin: laptop}
}

func complete(attempt, factor, result string, version int64) *userv1.CompleteAttempt {
	return &userv1.CompleteAttempt{
		Attempt:           attempt,
		Factor:            factor,
		CredentialVersion: version,
		Result:            result,
		Origin:            laptop,
	}
}

func withStep(c *userv1.CompleteAttempt, step int64) *userv1.CompleteAttempt {
	c.TotpStep = step
	return c
}

func withCode(c *userv1.CompleteAttempt, code []byte) *userv1.CompleteAttempt {
	c.RecoveryCode = code
	return c
}

func begun(n int, attempt, factor string) *userv1.AttemptBegun {
	return &userv1.AttemptBegun{Attempt: attempt, Factor: factor, Origin: laptop, BegunAt: at(n), ExpiresAt: at(n + 60)}
}

// Commands and histories of each status.
var (
	register = &userv1.RegisterUser{
		Email:      "email",
		Name:       "name",
		Credential: "first",
		Roles:      []string{"customer", "clerk"},
		Origin:     laptop,
	}
	registered = []proto.Message{&userv1.UserRegistered{
		Email: "email", Name: "name", Credential: "first",
		Roles: []string{"clerk", "customer"}, Origin: laptop, RegisteredAt: at(1),
	}}
	locked = append(registered[:1:1], &userv1.UserLocked{Reason: "reported_stolen", LockedAt: at(3)})
	// protected has a second factor, which was activated in second 10.
	protected = append(registered[:1:1],
		&userv1.TotpEnrolmentBegun{
			Seed:                "seed",
			SecondFactorVersion: 1,
			ExpiresAt:           at(905),
			Origin:              laptop,
			BegunAt:             at(5),
		},
		&userv1.TotpActivated{TotpStep: step(10), RecoveryCodes: codes, Origin: laptop, ActivatedAt: at(10)})
)

type scenario = decidertest.Scenario[*userv1.UserState]

func given(t *testing.T, events []proto.Message, more ...proto.Message) *scenario {
	t.Helper()
	return decidertest.Given(t, user.Aggregate, append(events[:len(events):len(events)], more...)...)
}

// simulation applies a sequence of commands to one user. It checks only whether they are accepted, not their events.
type simulation struct {
	t     *testing.T
	state *userv1.UserState
	now   time.Time
}

func newSimulation(t *testing.T, n int, events []proto.Message) *simulation {
	return &simulation{t: t, state: user.Aggregate.Fold(events...), now: at(n).AsTime()}
}

// do decides a command and applies its events. It returns the rejection code, or "" if the command was accepted.
func (sim *simulation) do(body proto.Message) string {
	sim.t.Helper()
	events, err := decidertest.Decide(user.Aggregate, command{
		CommandInfo: decider.CommandInfo{Stream: "user-1", RecordedTime: sim.now},
		Body:        body,
	}, sim.state)
	if r, ok := errors.AsType[*event.Rejection](err); ok {
		return r.Code
	}
	if err != nil {
		sim.t.Fatal(err)
	}

	sim.state = user.Aggregate.Evolve(sim.state, events...)
	return ""
}

func (sim *simulation) mustAccept(body proto.Message) {
	sim.t.Helper()
	if code := sim.do(body); code != "" {
		sim.t.Fatalf("%s was rejected with %s", body.ProtoReflect().Descriptor().Name(), code)
	}
}

func (sim *simulation) mustReject(code string, body proto.Message) {
	sim.t.Helper()
	if got := sim.do(body); got != code {
		sim.t.Fatalf("%s: %q, want %q", body.ProtoReflect().Descriptor().Name(), got, code)
	}
}

func (sim *simulation) advance(d time.Duration) { sim.now = sim.now.Add(d) }
