package decidertest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
)

// The toy aggregate's commands and events append a number to a list.
type (
	list   = *structpb.ListValue
	number = *wrapperspb.Int64Value
	toy    = *decider.Aggregate[list]
)

func add(_ decider.Command, _ list, n number) (decider.Events, error) {
	switch {
	case n.Value < 0:
		return nil, event.Reject("negative", "%d is negative", n.Value)
	case n.Value == 0:
		return nil, nil
	}

	return decider.Events{n}, nil
}

func sound(changes ...decider.Option) toy {
	return decider.New[list]("list", decider.Handle(add),
		decider.Apply(func(s list, n number) {
			s.Values = append(s.Values, structpb.NewNumberValue(float64(n.Value)))
		})).With(changes...)
}

func listOf(numbers ...any) list {
	l, _ := structpb.NewList(numbers)
	return l
}

// deciding returns the toy with another handler of its command.
func deciding(f func(list, number) (decider.Events, error)) toy {
	return sound(decider.Handle(func(_ decider.Command, s list, n number) (decider.Events, error) { return f(s, n) }))
}

// recorder is a TB that records failures.
type recorder struct{ failures []string }

func (r *recorder) Helper() {}
func (r *recorder) Errorf(format string, args ...any) {
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.Errorf(format, args...)
	runtime.Goexit()
}

// failures runs f with its own TB and returns the failures.
func failures(f func(TB)) string {
	r := &recorder{}
	done := make(chan struct{})
	go func() {
		defer close(done)
		f(r)
	}()
	<-done
	return strings.Join(r.failures, "\n")
}

func p(n int) number { return wrapperspb.Int64(int64(n)) }

func commands(numbers ...int) (out []Command) {
	for _, n := range numbers {
		out = append(out, Command{Body: p(n)})
	}

	return out
}

// The metadata of a command is that of a possible one: its version is the number of events, whatever the test says.
func TestMetadata(t *testing.T) {
	var got decider.Command
	d := sound(decider.Handle(func(c decider.Command, s list, n number) (decider.Events, error) {
		got = c
		return add(c, s, n)
	}))
	s := Given(t, d, p(1), p(2))
	s.When(p(3)).Then(p(3)).When(p(0)).ThenNothing()
	if got.Version != 3 || got.ID == "" || got.Stream == "" || got.Time.IsZero() || got.RecordedTime.IsZero() {
		t.Errorf("When: %+v", got)
	}

	s.WhenCommand(Command{Command: decider.Command{Stream: "mine", Version: 7}, Body: p(0)}).ThenNothing()
	if want := (decider.Command{Aggregate: "list", Stream: "mine", Version: 2}); got != want {
		t.Errorf("WhenCommand: %+v", got)
	}

	Laws(t, d, commands(1, -1, 0, 2, 0)...)
	if got.Version != 2 {
		t.Errorf("Laws: %+v", got)
	}
}

func TestScenarioThatHolds(t *testing.T) {
	s := Given(t, sound(), p(1), p(2))
	s.ThenState(listOf(1, 2))
	s.When(p(-1)).ThenRejected("negative")
	s.When(p(0)).ThenNothing()
	s.When(p(3)).Then(p(3)).When(p(4)).Then(p(4)).ThenState(listOf(1, 2, 3, 4))
	s.ThenState(listOf(1, 2))
	if got := s.State().Values; len(got) != 2 {
		t.Errorf("State() has %v", got)
	}

	if events := Laws(t, sound(), commands(1, -1, 0, 2)...); len(events) != 2 {
		t.Errorf("Laws returned %d events", len(events))
	}
}

func TestScenarioThatDoesNotHold(t *testing.T) {
	fails := errors.New("broken")
	broken := deciding(func(list, number) (decider.Events, error) { return nil, fails })
	silent := deciding(func(list, number) (decider.Events, error) { return nil, event.Reject("negative", "") })
	for name, tc := range map[string]struct {
		do   func(TB)
		want string
	}{
		"other event": {
			func(t TB) { Given(t, sound()).When(p(1)).Then(p(2)) },
			"unexpected events",
		},
		"too many events": {
			func(t TB) { Given(t, sound()).When(p(1)).ThenNothing() },
			"unexpected events",
		},
		"no event": {
			func(t TB) { Given(t, sound()).When(p(0)).Then(p(1)) },
			"unexpected events",
		},
		"rejected, not then": {
			func(t TB) { Given(t, sound()).When(p(-1)).Then(p(1)) },
			"the command was not accepted: negative",
		},
		"accepted": {
			func(t TB) { Given(t, sound()).When(p(1)).ThenRejected("negative") },
			"the command was accepted, with 1 events",
		},
		"other code": {
			func(t TB) { Given(t, sound()).When(p(-1)).ThenRejected("positive") },
			"with negative (-1 is negative), not with positive",
		},
		"no message": {
			func(t TB) { Given(t, silent).When(p(-1)).ThenRejected("negative") },
			"has no message",
		},
		"failed, not rejected": {
			func(t TB) { Given(t, broken).When(p(1)).ThenRejected("negative") },
			"the command failed with broken",
		},
		"did not fail": {
			func(t TB) { Given(t, sound()).When(p(1)).ThenFails(fails) },
			"want the error broken",
		},
		"other state": {
			func(t TB) { Given(t, sound(), p(1)).ThenState(listOf()) },
			"unexpected state",
		},
		"invalid": {
			func(t TB) { Given(t, sound(decider.Version(0))) },
			"Version must be at least 1",
		},
		"given an event without a handler": {
			func(t TB) { Given(t, sound(), listOf()) },
			"google.protobuf.ListValue has no handler",
		},
		"an event without a handler": {func(t TB) {
			Given(t, deciding(func(list, number) (decider.Events, error) {
				return decider.Events{listOf()}, nil
			})).When(p(1))
		}, "google.protobuf.ListValue has no handler"},
		"laws: it fails": {func(t TB) { Laws(t, broken, commands(1)...) }, "neither accepted nor rejected: broken"},
	} {
		if got := failures(tc.do); !strings.Contains(got, tc.want) {
			t.Errorf("%s: it said %q, want %q", name, got, tc.want)
		}
	}

	if got := failures(func(t TB) { Given(t, broken).When(p(1)).ThenFails(fails) }); got != "" {
		t.Errorf("ThenFails: %s", got)
	}
}

// Scenarios or laws must find each impurity.
func TestImpurityIsFound(t *testing.T) {
	calls := 0
	for want, d := range map[string]toy{
		"changed the state": deciding(func(s list, _ number) (decider.Events, error) {
			s.Values = listOf(1).Values
			return nil, nil
		}),
		"changed the command": deciding(func(_ list, n number) (decider.Events, error) {
			n.Value++
			return nil, nil
		}),
		"the second call returned other events": deciding(func(list, number) (decider.Events, error) {
			calls++
			return decider.Events{p(calls)}, nil
		}),
		"is not pure: it returned first": deciding(func(list, number) (decider.Events, error) {
			calls++
			return nil, event.Reject("odd", "%d", calls)
		}),
		"returned both 1 events and the error": deciding(func(_ list, n number) (decider.Events, error) {
			return decider.Events{n}, event.Reject("odd", "odd")
		}),
		"Int64Value is not pure (": sound(decider.Apply(func(s list, _ number) {
			calls++
			s.Values = listOf(calls).Values
		})),
		"replaying from version 0": sound(decider.Apply(func(s list, _ number) { // two places have the same message
			if s.Values == nil {
				s.Values = slices.Repeat(listOf(1).Values, 2)
			} else {
				s.Values[0].Kind = &structpb.Value_BoolValue{}
			}
		})),
	} {
		if got := failures(func(t TB) { Laws(t, d, commands(1, 2, 3)...) }); !strings.Contains(got, want) {
			t.Errorf("the laws said %q, want %q", got, want)
		}
	}
}

func TestGoldenFolds(t *testing.T) {
	path := filepath.Join(t.TempDir(), "testdata", "folds.json")
	history := map[string][]proto.Message{"one": {p(1)}, "two": {p(1), p(2)}}
	run := func(d toy, update bool, version uint32, histories map[string][]proto.Message) string {
		return failures(func(t TB) {
			GoldenFolds(t, path, update, d.With(decider.Version(version)), histories)
		})
	}
	expect := func(what, got, want string) {
		t.Helper()
		if want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%s: it said %q, want %q", what, got, want)
		}
	}
	changed := sound(decider.Apply(func(s list, n number) { s.Values = listOf(n.Value).Values }))

	expect("no file", run(sound(), false, 1, history), "run this test with its argument update set to true")
	expect("first update", run(sound(), true, 1, history), "")
	expect("nothing changed", run(sound(), false, 1, history), "")
	expect("Evolve changed", run(changed, false, 1, history),
		"these histories into other states than before, or fields were renamed: two. Raise the aggregate's "+
			"decider.Version from 1 to 2")
	before, _ := os.ReadFile(path)
	expect("Evolve changed, update", run(changed, true, 1, history), "Raise the aggregate's decider.Version")
	if after, _ := os.ReadFile(path); string(after) != string(before) {
		t.Error("update wrote what the version does not allow")
	}

	expect("raised", run(changed, false, 2, history), "run this test with its argument update set to true")
	expect("raised, update", run(changed, true, 2, history), "")
	expect("raised, updated", run(changed, false, 2, history), "")
	expect("went back", run(sound(), false, 1, history), "it must never decrease")
	history["three"] = []proto.Message{p(3)}
	expect("a new history", run(changed, false, 2, history), "[three]")
	expect("a new history, update", run(changed, true, 2, history), "")
	delete(history, "one")
	expect("a history less", run(changed, false, 2, history), "[one]")
}
