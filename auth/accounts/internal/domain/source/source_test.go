package source_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/source"
	sourcev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/source/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
)

type command = decidertest.Command

var epoch = time.Date(1997, 1, 1, 0, 0, 0, 0, time.UTC)

// day is FailureRetention in seconds.
const day = 86_400

// at returns the n-th second.
func at(n int) *timestamppb.Timestamp {
	return timestamppb.New(epoch.Add(time.Duration(n) * time.Second))
}

// cmd returns a command that is recorded in the n-th second. Its Time is years later, and must not affect decisions.
func cmd(n int, body proto.Message) command {
	return command{
		CommandInfo: decider.CommandInfo{
			Stream: "hmac-of-address", Time: epoch.AddDate(5, 0, 0), RecordedTime: at(n).AsTime(),
		},
		Body: body,
	}
}

func target(account string) []byte {
	sum := sha256.Sum256([]byte(account))
	return sum[:]
}

func begin(attempt, account string) *sourcev1.BeginAttempt {
	return &sourcev1.BeginAttempt{Attempt: attempt, Target: target(account)}
}

func begun(n int, attempt, account string) *sourcev1.AttemptBegun {
	return &sourcev1.AttemptBegun{Attempt: attempt, Target: target(account), BegunAt: at(n)}
}

// failures returns the events of failed attempts at as many accounts, in second n.
func failures(times, n int) []proto.Message {
	var events []proto.Message
	for i := range times {
		events = append(events, begun(n, fmt.Sprint("f", i), fmt.Sprint("victim", i)))
	}

	return events
}

func given(t *testing.T, events ...proto.Message) *decidertest.Scenario[*sourcev1.SourceState] {
	t.Helper()
	return decidertest.Given(t, source.Aggregate, events...)
}

// simulation applies a sequence of commands to one source.
type simulation struct {
	t     *testing.T
	state *sourcev1.SourceState
}

func newSimulation(t *testing.T, events ...proto.Message) *simulation {
	return &simulation{t: t, state: source.Aggregate.Fold(events...)}
}

// do decides a command in the n-th second, applies its events, and reports whether the command was accepted.
func (sim *simulation) do(n int, body proto.Message) bool {
	sim.t.Helper()
	events, err := decidertest.Decide(source.Aggregate, cmd(n, body), sim.state)
	if r, ok := errors.AsType[*event.Rejection](err); ok && r.Code == source.CodeTooManyAttempts {
		return false
	}

	require.NoError(sim.t, err)
	sim.state = source.Aggregate.Evolve(sim.state, events...)
	return true
}

// Delays begin with the 20th failure and double up to 15 minutes. There is no ceiling.
func TestSourceDelaysGrow(t *testing.T) {
	given(t, failures(19, 1)...).WhenCommand(cmd(1, begin("a", "ada"))).Then(begun(1, "a", "ada"))
	for n, wait := range map[int]int{20: 1, 21: 2, 25: 32, 29: 512, 30: 900, 500: 900} {
		s := given(t, failures(n, 1)...)
		s.WhenCommand(cmd(wait, begin("a", "ada"))).ThenRejected(source.CodeTooManyAttempts)
		s.WhenCommand(cmd(1+wait, begin("a", "ada"))).Then(begun(1+wait, "a", "ada"))

		_, err := decidertest.Decide(source.Aggregate, cmd(1, begin("a", "ada")), s.State())
		assert.ErrorContains(t, err, fmt.Sprintf("try again in %d s", wait), "after %d failures", n)
	}
}

// Of 500 simultaneous guesses at as many accounts, 20 are let through, or 200 from a /48.
func TestParallelGuessesFromOneSource(t *testing.T) {
	for site, want := range map[bool]int{false: 20, true: 200} {
		sim := newSimulation(t)
		for i := range 500 {
			guess := begin(fmt.Sprint(i), fmt.Sprint(i))
			guess.Site = site
			assert.Equal(t, i < want, sim.do(1, guess), "guess %d, site: %v", i, site)
		}
	}
}

// A success clears the failures for its own target, and leaves the other failures and their delay as they were.
func TestSuccessClearsOnlyItsTarget(t *testing.T) {
	before := given(t, failures(21, 1)...).State()
	cleared := given(t, append(failures(21, 1), begun(10, "typo", "ada"), begun(20, "correct", "ada"))...).
		WhenCommand(cmd(21, &sourcev1.ClearFailures{Target: target("ada")})).
		Then(&sourcev1.FailuresCleared{Target: target("ada")})
	cleared.ThenState(before)
	cleared.WhenCommand(cmd(22, &sourcev1.ClearFailures{Target: target("ada")})).ThenNothing()
}

// An attacker who guesses whenever it is allowed gets the same number of guesses in a day, with or without logins to an
// own account. That number must not use up the allowance of the attacker's /48.
func TestGuessesInADay(t *testing.T) {
	for _, logsIn := range []bool{false, true} {
		sim := newSimulation(t)
		guesses := 0
		for now := 0; now < day; {
			if logsIn && sim.do(now, begin("own", "attacker")) {
				sim.do(now, &sourcev1.ClearFailures{Target: target("attacker")})
			}

			if sim.do(now, begin(fmt.Sprint(guesses), fmt.Sprint(guesses))) {
				guesses++
			} else {
				now += int(source.Attempts.Delay(guesses) / time.Second)
			}
		}

		assert.Equal(t, 124, guesses, "with logins: %v", logsIn)
		assert.Less(t, guesses, source.SiteAttempts.DelayAfter)
	}
}

// Only four failures count for one target. Further attempts still restart the delay, and withdrawing them removes no
// failure.
func TestFailuresForOneTargetAreLimited(t *testing.T) {
	sim := newSimulation(t, failures(16, 1)...)
	for i := range 50 {
		now := 10 * (i + 1)
		require.True(t, sim.do(now, begin(fmt.Sprint(i), "ada")), "attempt %d", i)
	}

	assert.False(t, sim.do(500, begin("early", "ada")), "an attempt during the delay")
	sim.do(500, &sourcev1.WithdrawAttempt{Attempt: "49"})
	assert.Len(t, sim.state.GetAttempts(), 16+source.MaxFailuresPerTarget)
}

// A withdrawn attempt, in which nothing could be verified, neither counts nor restarts the delay. So an outage does not
// lock users out.
func TestWithdrawnAttemptsDoNotCount(t *testing.T) {
	open := given(t, failures(20, 1)...).WhenCommand(cmd(2, begin("a", "ada"))).Then(begun(2, "a", "ada"))
	open.WhenCommand(cmd(2, begin("b", "bob"))).ThenRejected(source.CodeTooManyAttempts)
	open.WhenCommand(cmd(2, &sourcev1.WithdrawAttempt{Attempt: "other"})).ThenNothing()
	open.WhenCommand(cmd(2, &sourcev1.WithdrawAttempt{Attempt: "a"})).Then(&sourcev1.AttemptWithdrawn{Attempt: "a"}).
		WhenCommand(cmd(2, begin("b", "bob"))).Then(begun(2, "b", "bob"))
}

// Each failure expires after a day, even if the source is in constant use.
func TestFailuresExpire(t *testing.T) {
	s := given(t, append(failures(40, 1), begun(day, "recent", "bob"))...)
	s.WhenCommand(cmd(day, begin("a", "ada"))).ThenRejected(source.CodeTooManyAttempts)
	s.WhenCommand(cmd(day+1, begin("a", "ada"))).
		Then(&sourcev1.FailuresExpired{Cutoff: at(1)}, begun(day+1, "a", "ada")).
		ThenState(given(t, begun(day, "recent", "bob"), begun(day+1, "a", "ada")).State())
}

// Sources satisfy the laws of every decider.
func TestLaws(t *testing.T) {
	happened := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		var life []command
		now := 0
		for i := range rapid.IntRange(1, 15).Draw(t, "commands") {
			now += rapid.SampledFrom([]int{0, 0, 1, 70, 90_000}).Draw(t, "pass")
			attempt := fmt.Sprint(i)
			account := rapid.SampledFrom([]string{"ada", "bob"}).Draw(t, "account")
			for _, body := range rapid.SampledFrom([][]proto.Message{
				{begin(attempt, account)},
				{begin(attempt, account), &sourcev1.ClearFailures{Target: target(account)}},
				{begin(attempt, account), &sourcev1.WithdrawAttempt{Attempt: attempt}},
				{&sourcev1.WithdrawAttempt{Attempt: attempt}},
			}).Draw(t, "commands") {
				life = append(life, cmd(now, body))
			}
		}

		for _, e := range decidertest.Laws(t, source.Aggregate, life...) {
			happened[string(e.ProtoReflect().Descriptor().Name())]++
		}
	})

	if testing.Short() { // rapid generates a fifth of the histories, which may not cover every case
		return
	}

	for _, name := range []string{"AttemptBegun", "AttemptWithdrawn", "FailuresCleared", "FailuresExpired"} {
		assert.Positive(t, happened[name], "the generator does not cover %s", name)
	}
}
