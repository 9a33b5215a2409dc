package processor

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
)

// withVariants returns the account with a variant that doubles deposits and rejects everything else.
func withVariants() *aggregates.Type {
	return accountType(accountVariant("double", func(c accountCommand, _ accountState) ([]accountEvent, error) {
		if c.Op != "deposit" {
			return nil, event.Reject("deposits_only", "no")
		}

		return []accountEvent{{2 * c.Amount}}, nil
	}))
}

// A command is decided by its assigned variant. If the assignment is not signed, or the variant is unknown, the default
// decides, so an experiment never makes a command fail. Events and outcomes record the variant that decided.
func TestTheAssignedVariantDecides(t *testing.T) {
	l := newTestEnv(t, 1)
	l.typ = withVariants()
	var mu sync.Mutex
	counted := map[string]int{}
	p, err := NewProcessor(l.config(func(c *Config) {
		c.Hooks.Variant = func(aggregate, result string) {
			mu.Lock()
			defer mu.Unlock()
			counted[aggregate+" "+result]++
		}
	}))
	if err != nil {
		t.Fatal(err)
	}

	p.workers[0].handler.isSigned = func(c *wire.Command) bool {
		return c.Principal == "" && c.CorrelationID != "forged"
	}
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = p.Run(ctx)
	}()
	defer func() { stop(); <-done }()
	pub := l.publisher()
	for _, tc := range []struct {
		op, variant, correlation string
		kind                     event.Kind
		balance                  int64
		carried                  string
	}{
		{"deposit", "", "", event.Accepted, 1, ""},
		{"deposit", "bonus=double", "", event.Accepted, 3, "bonus=double"},
		{"deposit", "bonus=v1", "", event.Accepted, 4, "bonus=v1"},
		{"withdraw", "bonus=double", "", event.Rejected, 4, "bonus=double"},
		{"deposit", "bonus=double", "forged", event.Accepted, 5, ""},
		{"deposit", "bonus=treble", "", event.Accepted, 6, ""},
		{"deposit", "double", "", event.Accepted, 7, ""},
	} {
		c := command("s1", tc.op)
		c.Variant = tc.variant
		c.CorrelationID = tc.correlation
		o := l.do(pub, c, amount(1))
		if o.Kind != tc.kind || o.Variant != tc.carried || state(t, o).Balance != tc.balance {
			t.Errorf("%+v: %v %q, balance %d", tc, o.Kind, o.Variant, state(t, o).Balance)
		}
	}

	var carried []string
	for _, e := range l.events()["s1"] {
		carried = append(carried, e.Variant)
	}

	want := []string{"", "bonus=double", "bonus=v1", "", "", ""}
	if !slices.Equal(carried, want) {
		t.Errorf("events carry %q, want %q", carried, want)
	}

	mu.Lock()
	defer mu.Unlock()
	if want := map[string]int{
		"account used":     3,
		"account unsigned": 1,
		"account unknown":  2,
	}; !maps.Equal(counted, want) {
		t.Errorf("counted %v, want %v", counted, want)
	}
}

// With keys, a variant is used only if its command is signed. Without keys, it is always used.
func TestVariantIsUsedOnlyIfTrusted(t *testing.T) {
	for _, tc := range []struct {
		name         string
		keys, signed bool
		balance      int64
	}{{"no keys", false, false, 2}, {"unsigned", true, false, 1}, {"signed", true, true, 2}} {
		t.Run(tc.name, func(t *testing.T) {
			l := newTestEnv(t, 1)
			l.typ = withVariants()
			keys := keyring(t, secret.GenerateText("a"))
			l.startProcessor(func(c *Config) {
				if tc.keys {
					c.Principals = keys
				}
			})
			pub := l.publisher(func(c *publisher.Config) {
				if tc.signed {
					c.Sign = (&signature.Signer{Keys: keys, As: ada}).Sign
				}
			})
			c := command("s1", "deposit")
			c.Variant = "bonus=double@ada"
			o := l.do(pub, c, amount(1))
			want := ""
			if tc.balance == 2 {
				want = c.Variant
			}

			if o.Kind != event.Accepted || o.Variant != want || state(t, o).Balance != tc.balance {
				t.Errorf("got %v, variant %q and balance %d, which does not match the test case",
					o.Kind, o.Variant, state(t, o).Balance)
			}

			for _, e := range l.events()["s1"] {
				if e.Variant != want {
					t.Errorf("the event has the variant %q, want %q", e.Variant, want)
				}
			}
		})
	}
}

// If a variant panics, fails or never returns, the default decides, and the result is not attributed to the variant. A
// variant that does not return is not called again, or the worker would wait for it each time.
func TestTheDefaultDecidesForABrokenVariant(t *testing.T) {
	l := newTestEnv(t, 1)
	release := make(chan struct{})
	calls := make(chan struct{}, 10)
	variant := func(name string, f func() ([]accountEvent, error)) aggregates.Variant {
		return accountVariant(name, func(accountCommand, accountState) ([]accountEvent, error) { return f() })
	}
	l.typ = accountType(
		variant("panics", func() ([]accountEvent, error) { panic("out of paper") }),
		variant("fails", func() ([]accountEvent, error) { return nil, errors.New("no such thing") }),
		variant("loops", func() ([]accountEvent, error) {
			calls <- struct{}{}
			<-release
			return []accountEvent{{100}}, nil
		}),
	)
	results := make(chan string, 10)
	panics := make(chan string, 10)
	p, err := NewProcessor(l.config(func(c *Config) {
		c.Hooks.Variant = func(_, result string) { results <- result }
		c.Hooks.Panicked = func(aggregate string) { panics <- aggregate }
	}))
	if err != nil {
		t.Fatal(err)
	}

	p.workers[0].handler.trials.timeout = 50 * time.Millisecond
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = p.Run(ctx)
	}()
	defer func() { stop(); <-done }()
	pub := l.publisher()
	balance := int64(0)
	for _, name := range []string{"panics", "fails", "loops", "loops"} {
		c := command("s1", "deposit")
		c.Variant = "bonus=" + name + "@ada"
		o := l.do(pub, c, amount(1))
		balance++
		if o.Kind != event.Accepted || o.Variant != "" || state(t, o).Balance != balance {
			t.Errorf("%s: %v %s %q, balance %d", name, o.Kind, o.Code, o.Variant, state(t, o).Balance)
		}

		if got := <-results; got != variantFailed {
			t.Errorf("%s is counted as %s, want variantFailed", name, got)
		}
	}

	if len(calls) != 1 {
		t.Errorf("the variant that did not end was called %d times, want 1", len(calls))
	}
	if len(panics) != 1 {
		t.Errorf("%d panics were reported, want 1", len(panics))
	}

	for _, e := range l.events()["s1"] {
		if e.Variant != "" {
			t.Errorf("the default's event carries %q", e.Variant)
		}
	}

	// A variant that was only slow is used again.
	close(release)
	for {
		c := command("s1", "deposit")
		c.Variant = "bonus=loops@ada"
		if o := l.do(pub, c, amount(1)); o.Variant == c.Variant {
			break
		}
		if ctx.Err() != nil {
			t.Fatal("the variant is not used again after it has returned")
		}
	}
}
