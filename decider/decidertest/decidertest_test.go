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
	"time"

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

func add(_ decider.CommandInfo, _ list, n number) (decider.Events, error) {
	switch {
	case n.Value < 0:
		return nil, event.Reject("negative", "%d is negative", n.Value)
	case n.Value == 0:
		return nil, nil
	}

	return decider.Events{n}, nil
}

// validToy returns a correct toy aggregate with the given options added.
func validToy(changes ...decider.Option) toy {
	return decider.New[list]("list", decider.Handle(add),
		decider.Apply(func(s list, n number) {
			s.Values = append(s.Values, structpb.NewNumberValue(float64(n.Value)))
		})).With(changes...)
}

func listOf(numbers ...any) list {
	l, _ := structpb.NewList(numbers)
	return l
}

// toyDecidedBy returns the toy with another handler of its command.
func toyDecidedBy(f func(list, number) (decider.Events, error)) toy {
	return validToy(decider.Handle(func(_ decider.CommandInfo, s list, n number) (decider.Events, error) {
		return f(s, n)
	}))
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

// failures runs f with a recorder and returns the failures.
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

func num(n int) number { return wrapperspb.Int64(int64(n)) }

func commands(numbers ...int) (out []Command) {
	for _, n := range numbers {
		out = append(out, Command{Body: num(n)})
	}

	return out
}

// A command's metadata is realistic: its version is the number of given events, even if the test sets another one.
func TestMetadata(t *testing.T) {
	var got decider.CommandInfo
	d := validToy(decider.Handle(func(c decider.CommandInfo, s list, n number) (decider.Events, error) {
		got = c
		return add(c, s, n)
	}))
	s := Given(t, d, num(1), num(2))
	s.When(num(3)).Then(num(3)).When(num(0)).ThenNothing()
	if got.Version != 3 || got.ID == "" || got.Stream == "" || got.Time.IsZero() || got.RecordedTime.IsZero() {
		t.Errorf("When: got %+v, want version 3 and all defaults set", got)
	}

	s.WhenCommand(Command{CommandInfo: decider.CommandInfo{Stream: "mine", Version: 7}, Body: num(0)}).ThenNothing()
	if want := (decider.CommandInfo{Aggregate: "list", Stream: "mine", Version: 2}); got != want {
		t.Errorf("WhenCommand: %+v", got)
	}

	Laws(t, d, commands(1, -1, 0, 2, 0)...)
	if got.Version != 2 {
		t.Errorf("Laws: got %+v, want version 2", got)
	}
}

func TestScenarioThatHolds(t *testing.T) {
	s := Given(t, validToy(), num(1), num(2))
	s.ThenState(listOf(1, 2))
	s.When(num(-1)).ThenRejected("negative")
	s.When(num(0)).ThenNothing()
	s.When(num(3)).Then(num(3)).When(num(4)).Then(num(4)).ThenState(listOf(1, 2, 3, 4))
	s.ThenState(listOf(1, 2))
	if got := s.State().Values; len(got) != 2 {
		t.Errorf("State() has %v", got)
	}

	if events := Laws(t, validToy(), commands(1, -1, 0, 2)...); len(events) != 2 {
		t.Errorf("got Laws returned %d events, want 2", len(events))
	}
}

func TestScenarioThatDoesNotHold(t *testing.T) {
	fails := errors.New("broken")
	broken := toyDecidedBy(func(list, number) (decider.Events, error) { return nil, fails })
	silent := toyDecidedBy(func(list, number) (decider.Events, error) { return nil, event.Reject("negative", "") })
	for name, tc := range map[string]struct {
		do   func(TB)
		want string
	}{
		"other event": {
			func(t TB) { Given(t, validToy()).When(num(1)).Then(num(2)) },
			"unexpected events",
		},
		"too many events": {
			func(t TB) { Given(t, validToy()).When(num(1)).ThenNothing() },
			"unexpected events",
		},
		"no event": {
			func(t TB) { Given(t, validToy()).When(num(0)).Then(num(1)) },
			"unexpected events",
		},
		"rejected, not then": {
			func(t TB) { Given(t, validToy()).When(num(-1)).Then(num(1)) },
			"the command was refused: negative",
		},
		"accepted": {
			func(t TB) { Given(t, validToy()).When(num(1)).ThenRejected("negative") },
			"the command was accepted, with 1 events",
		},
		"other code": {
			func(t TB) { Given(t, validToy()).When(num(-1)).ThenRejected("positive") },
			"with negative (-1 is negative), not with positive",
		},
		"no message": {
			func(t TB) { Given(t, silent).When(num(-1)).ThenRejected("negative") },
			"has no message",
		},
		"failed, not rejected": {
			func(t TB) { Given(t, broken).When(num(1)).ThenRejected("negative") },
			"the command failed with broken",
		},
		"did not fail": {
			func(t TB) { Given(t, validToy()).When(num(1)).ThenFails(fails) },
			"want the error broken",
		},
		"other state": {
			func(t TB) { Given(t, validToy(), num(1)).ThenState(listOf()) },
			"unexpected state",
		},
		"invalid": {
			func(t TB) { Given(t, validToy(decider.Version(0))) },
			"Version must be at least 1",
		},
		"given an event without a handler": {
			func(t TB) { Given(t, validToy(), listOf()) },
			"google.protobuf.ListValue has no handler",
		},
		"an event without a handler": {func(t TB) {
			Given(t, toyDecidedBy(func(list, number) (decider.Events, error) {
				return decider.Events{listOf()}, nil
			})).When(num(1))
		}, "google.protobuf.ListValue has no handler"},
		"laws: it fails": {func(t TB) { Laws(t, broken, commands(1)...) }, "neither accepted nor rejected: broken"},
	} {
		if got := failures(tc.do); !strings.Contains(got, tc.want) {
			t.Errorf("%s: got the failure %q, want %q", name, got, tc.want)
		}
	}

	if got := failures(func(t TB) { Given(t, broken).When(num(1)).ThenFails(fails) }); got != "" {
		t.Errorf("ThenFails: %s", got)
	}
}

// Scenarios or laws must find each impurity.
func TestImpurityIsFound(t *testing.T) {
	calls := 0
	for want, d := range map[string]toy{
		"changed the state": toyDecidedBy(func(s list, _ number) (decider.Events, error) {
			s.Values = listOf(1).Values
			return nil, nil
		}),
		"changed the command": toyDecidedBy(func(_ list, n number) (decider.Events, error) {
			n.Value++
			return nil, nil
		}),
		"the second call returned other events": toyDecidedBy(func(list, number) (decider.Events, error) {
			calls++
			return decider.Events{num(calls)}, nil
		}),
		"is not pure: it returned first": toyDecidedBy(func(list, number) (decider.Events, error) {
			calls++
			return nil, event.Reject("odd", "%d", calls)
		}),
		"returned both 1 events and the error": toyDecidedBy(func(_ list, n number) (decider.Events, error) {
			return decider.Events{n}, event.Reject("odd", "odd")
		}),
		"Int64Value is not pure (": validToy(decider.Apply(func(s list, _ number) {
			calls++
			s.Values = listOf(calls).Values
		})),
		"replaying from version 0": validToy(decider.Apply(func(s list, _ number) { // two places have the same message
			if s.Values == nil {
				s.Values = slices.Repeat(listOf(1).Values, 2)
			} else {
				s.Values[0].Kind = &structpb.Value_BoolValue{}
			}
		})),
	} {
		if got := failures(func(t TB) { Laws(t, d, commands(1, 2, 3)...) }); !strings.Contains(got, want) {
			t.Errorf("got the failure %q, want %q", got, want)
		}
	}
}

func TestGoldenFolds(t *testing.T) {
	path := filepath.Join(t.TempDir(), "testdata", "folds.json")
	history := map[string][]proto.Message{"one": {num(1)}, "two": {num(1), num(2)}}
	run := func(d toy, update bool, version uint32, histories map[string][]proto.Message) string {
		return failures(func(t TB) {
			GoldenFolds(t, path, update, d.With(decider.Version(version)), histories)
		})
	}
	expect := func(what, got, want string) {
		t.Helper()
		if want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%s: got the failure %q, want %q", what, got, want)
		}
	}
	changed := validToy(decider.Apply(func(s list, n number) { s.Values = listOf(n.Value).Values }))

	expect("no file", run(validToy(), false, 1, history), "run this test with its argument update set to true")
	expect("first update", run(validToy(), true, 1, history), "")
	expect("nothing changed", run(validToy(), false, 1, history), "")
	expect("Evolve changed", run(changed, false, 1, history),
		"these histories into other states than before, or fields were renamed: two. Raise the aggregate's "+
			"decider.Version from 1 to 2")
	before, _ := os.ReadFile(path)
	expect("Evolve changed, update", run(changed, true, 1, history), "Raise the aggregate's decider.Version")
	if after, _ := os.ReadFile(path); string(after) != string(before) {
		t.Error("update rewrote the file although the version was not raised")
	}

	expect("raised", run(changed, false, 2, history), "run this test with its argument update set to true")
	expect("raised, update", run(changed, true, 2, history), "")
	expect("raised, updated", run(changed, false, 2, history), "")
	expect("went back", run(validToy(), false, 1, history), "it must never decrease")
	history["three"] = []proto.Message{num(3)}
	expect("a new history", run(changed, false, 2, history), "[three]")
	expect("a new history, update", run(changed, true, 2, history), "")
	delete(history, "one")
	expect("a history less", run(changed, false, 2, history), "[one]")
}

func TestGoldenFoldsUpcastOldEvents(t *testing.T) {
	path := filepath.Join(t.TempDir(), "folds.json")
	histories := map[string][]proto.Message{"old": {wrapperspb.Int32(1)}}
	multiplying := func(factor int64) toy {
		return validToy(decider.Upcast(func(old *wrapperspb.Int32Value, _ time.Time) (number, error) {
			return wrapperspb.Int64(factor * int64(old.GetValue())), nil
		}))
	}
	GoldenFolds(t, path, true, multiplying(1), histories)

	got := failures(func(t TB) { GoldenFolds(t, path, false, multiplying(100), histories) })

	if want := "Raise the aggregate's decider.Version"; !strings.Contains(got, want) {
		t.Errorf("after a change of the upcaster, got the failure %q, want %q", got, want)
	}
}
