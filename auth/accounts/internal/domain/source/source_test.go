package source_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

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

func beginAttempt(attempt string) *sourcev1.BeginAttempt {
	return &sourcev1.BeginAttempt{Attempt: attempt}
}

func completeAttempt(attempt, result string) *sourcev1.CompleteAttempt {
	return &sourcev1.CompleteAttempt{Attempt: attempt, Result: result}
}

func begun(n int, attempt string) *sourcev1.AttemptBegun {
	return &sourcev1.AttemptBegun{Attempt: attempt, BegunAt: at(n), ExpiresAt: at(n + 60)}
}

// failures returns the events of the given number of failed attempts in second n.
func failures(times, n int) []proto.Message {
	var events []proto.Message
	for i := range times {
		attempt := fmt.Sprint("f", i)
		events = append(events, begun(n, attempt), &sourcev1.AttemptFailed{Attempt: attempt, FailedAt: at(n)})
	}

	return events
}

func given(t *testing.T, events ...proto.Message) *decidertest.Scenario[*sourcev1.SourceState] {
	t.Helper()
	return decidertest.Given(t, source.Aggregate, events...)
}

// An attempt is begun once and completed once. If it is not completed within a minute, it counts as failed.
func TestAttempts(t *testing.T) {
	open := given(t).WhenCommand(cmd(1, beginAttempt("a"))).Then(begun(1, "a"))
	open.WhenCommand(cmd(2, beginAttempt("a"))).ThenRejected(source.CodeAttemptExists)
	open.WhenCommand(cmd(2, completeAttempt("b", "failed"))).ThenRejected(source.CodeAttemptNotFound)
	open.WhenCommand(cmd(61, completeAttempt("a", "failed"))).ThenRejected(source.CodeAttemptExpired)
	open.WhenCommand(cmd(60, completeAttempt("a", "succeeded"))).Then(&sourcev1.AttemptSucceeded{
		Attempt:     "a",
		SucceededAt: at(60),
	}).
		WhenCommand(cmd(60, completeAttempt("a", "failed"))).ThenRejected(source.CodeAttemptNotFound)
	open.WhenCommand(cmd(2, completeAttempt("a", "failed"))).Then(&sourcev1.AttemptFailed{
		Attempt:  "a",
		FailedAt: at(2),
	}).
		ThenState(&sourcev1.SourceState{Failures: 1, CountedAt: at(2)})
	open.WhenCommand(cmd(61, beginAttempt("b"))).Then(&sourcev1.AttemptExpired{
		Attempt:   "a",
		NoticedAt: at(61),
	}, begun(61, "b")).
		ThenState(&sourcev1.SourceState{
			Failures:  1,
			Open:      []*sourcev1.OpenAttempt{{Attempt: "b", ExpiresAt: at(121)}},
			CountedAt: at(61),
		})
	open.WhenCommand(cmd(2, begun(2, "b"))).ThenFails(event.ErrUnknownType)
}

// Delays begin with the 20th consecutive failure and double up to 15 minutes. There is no ceiling. A success ends them.
func TestSourceDelaysGrow(t *testing.T) {
	given(t, failures(19, 1)...).WhenCommand(cmd(1, beginAttempt("a"))).Then(begun(1, "a"))
	for n, wait := range map[int]int{20: 1, 21: 2, 25: 32, 29: 512, 30: 900, 500: 900} {
		s := given(t, failures(n, 1)...)
		if got := s.State().GetRetryAt().AsTime(); got != at(1+wait).AsTime() {
			t.Errorf("after %d failures, retry_at is %v", n, got)
		}

		s.WhenCommand(cmd(wait, beginAttempt("a"))).ThenRejected(source.CodeTooManyAttempts)
		_, err := decidertest.Decide(source.Aggregate, cmd(1, beginAttempt("a")), s.State())
		if r, _ := errors.AsType[*event.Rejection](err); r == nil ||
			!strings.HasSuffix(r.Message, fmt.Sprintf("try again in %d s", wait)) {
			t.Errorf("after %d failures the message is %v", n, err)
		}

		s.WhenCommand(cmd(1+wait, beginAttempt("a"))).Then(begun(1+wait, "a")).
			WhenCommand(cmd(2+wait, completeAttempt("a", "succeeded"))).Then(&sourcev1.AttemptSucceeded{
			Attempt:     "a",
			SucceededAt: at(2 + wait),
		}).
			WhenCommand(cmd(2+wait, beginAttempt("b"))).Then(begun(2+wait, "b"))
	}
}

// Of 500 simultaneous guesses at as many accounts, 20 are let through.
func TestParallelGuessesFromOneSource(t *testing.T) {
	s, let := source.Aggregate.Fold(), 0
	for i := range 500 {
		events, err := decidertest.Decide(source.Aggregate, cmd(1, beginAttempt(fmt.Sprint(i))), s)
		if err == nil {
			let++
		} else if r, ok := errors.AsType[*event.Rejection](err); !ok || r.Code != source.CodeTooManyAttempts {
			t.Fatal(err)
		}

		s = source.Aggregate.Evolve(s, events...)
	}

	if let != source.Attempts.DelayAfter {
		t.Errorf("%d were let through, want %d", let, source.Attempts.DelayAfter)
	}
}

// A withdrawn attempt, in which nothing could be verified, does not count. So an outage does not lock users out.
func TestWithdrawnAttemptsDoNotCount(t *testing.T) {
	s := given(t, failures(19, 1)...)
	s.WhenCommand(cmd(2, beginAttempt("a"))).Then(begun(2, "a")).
		WhenCommand(cmd(2, beginAttempt("b"))).ThenRejected(source.CodeTooManyAttempts)
	s.WhenCommand(cmd(2, beginAttempt("a"))).Then(begun(2, "a")).
		WhenCommand(cmd(3, completeAttempt("a", "withdrawn"))).Then(&sourcev1.AttemptWithdrawn{
		Attempt:     "a",
		WithdrawnAt: at(3),
	}).
		WhenCommand(cmd(3, beginAttempt("b"))).Then(begun(3, "b"))
}

// IP addresses are reassigned, so a day without attempts clears all failures.
func TestFailuresAreForgotten(t *testing.T) {
	s := given(t, append(failures(40, 1), begun(1, "open"))...)
	s.WhenCommand(cmd(86_400, beginAttempt("a"))).Then(&sourcev1.AttemptExpired{
		Attempt:   "open",
		NoticedAt: at(86_400),
	}, begun(86_400, "a")).
		WhenCommand(cmd(86_401, beginAttempt("b"))).ThenRejected(source.CodeTooManyAttempts)
	s.WhenCommand(cmd(86_401, beginAttempt("a"))).Then(&sourcev1.AttemptExpired{Attempt: "open", NoticedAt: at(86_401)},
		&sourcev1.FailuresForgotten{Failures: 41, ForgottenAt: at(86_401)}, begun(86_401, "a")).
		ThenState(&sourcev1.SourceState{
			Open:      []*sourcev1.OpenAttempt{{Attempt: "a", ExpiresAt: at(86_461)}},
			CountedAt: at(86_401),
		})
}

// Sources satisfy the laws of every decider, and an attempt ends at most once.
func TestLaws(t *testing.T) {
	happened := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		var life []command
		now := 0
		for range rapid.IntRange(1, 15).Draw(t, "commands") {
			now += rapid.SampledFrom([]int{0, 0, 1, 70, 90_000}).Draw(t, "pass")
			attempt := fmt.Sprint(rapid.IntRange(0, 9).Draw(t, "attempt"))
			for _, body := range rapid.SampledFrom([][]proto.Message{
				{beginAttempt(attempt), completeAttempt(attempt, "succeeded")},
				{beginAttempt(attempt), completeAttempt(attempt, "failed")},
				{beginAttempt(attempt)},
				{completeAttempt(attempt, "failed")},
				{beginAttempt(attempt), completeAttempt(attempt, "withdrawn")},
			}).Draw(t, "commands") {
				life = append(life, cmd(now, body))
			}
		}

		open := map[string]bool{}
		for _, e := range decidertest.Laws(t, source.Aggregate, life...) {
			happened[string(e.ProtoReflect().Descriptor().Name())]++
			switch e := e.(type) {
			case *sourcev1.AttemptBegun:
				open[e.GetAttempt()] = true
			case interface{ GetAttempt() string }:
				if !open[e.GetAttempt()] {
					t.Fatalf("%T of %s, which is not open", e, e.GetAttempt())
				}

				delete(open, e.GetAttempt())
			}
		}
	})
	t.Logf("events: %v", happened)

	if testing.Short() { // rapid generates a fifth of the histories, which may not cover every case
		return
	}

	for _, e := range []proto.Message{
		&sourcev1.AttemptBegun{}, &sourcev1.AttemptFailed{},
		&sourcev1.AttemptSucceeded{}, &sourcev1.AttemptExpired{},
		&sourcev1.AttemptWithdrawn{}, &sourcev1.FailuresForgotten{},
	} {
		if happened[string(e.ProtoReflect().Descriptor().Name())] == 0 {
			t.Errorf("%T never happened: the generator does not cover this event", e)
		}
	}
}
