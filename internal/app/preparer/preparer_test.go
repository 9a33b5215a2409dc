package preparer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	freightv1 "github.com/cqrsflow/cqrsflow/internal/testkit/freight/v1"
)

// fixture is a Preparer with one function for Book, and one that always succeeds for Charge.
type fixture struct {
	*Preparer
	logged bytes.Buffer
}

func newFixture(quote func(context.Context, *freightv1.Book) error) *fixture {
	funcs := []Func{
		{
			Command: (&freightv1.Book{}).ProtoReflect().Type(),
			Call: func(ctx context.Context, _ event.StreamID, command proto.Message) error {
				return quote(ctx, command.(*freightv1.Book))
			},
		},
		{
			Command: (&freightv1.Charge{}).ProtoReflect().Type(),
			Call: func(_ context.Context, _ event.StreamID, command proto.Message) error {
				command.(*freightv1.Charge).FeeCents = 1
				return nil
			},
		},
	}
	f := &fixture{}
	withoutApp := func(ctx context.Context) context.Context { return ctx }
	f.Preparer = New(funcs, withoutApp, slog.New(slog.NewTextHandler(&f.logged, nil)))
	return f
}

// prepare prepares a command of the type "freight.v1.<name>" with a body in JSON.
func (f *fixture) prepare(ctx context.Context, name, body string) (wire.Body, error) {
	command := wire.Command{Type: "freight.v1." + name, Tenant: "acme", Aggregate: "parcel", Stream: "p-1"}
	sender := principal.Principal{Kind: principal.Service, ID: "inbound.scans"}
	return f.Prepare(ctx, sender, &command, wire.Body{ContentType: codec.ContentTypeJSON, Data: []byte(body)})
}

// requireRejection checks the code of a rejection, and returns its field errors.
func requireRejection(t *testing.T, err error, code string) []event.FieldError {
	t.Helper()
	rejection, ok := errors.AsType[*event.Rejection](err)
	if !ok || rejection.Code != code {
		t.Fatalf("got %v, want a rejection with the code %s", err, code)
	}

	return rejection.Fields
}

func TestFieldsAreFilledInAtAnyDepth(t *testing.T) {
	f := newFixture(func(ctx context.Context, book *freightv1.Book) error {
		book.QuotedFor = new(principal.FromContext(ctx).String() + " in " + principal.Tenant(ctx))
		book.PriceCents = 3
		book.Items[0].Parts[0].PriceCents = 1
		book.Extras["x"].PriceCents = 2
		book.Gifts = []*freightv1.Item{{Sku: "pen"}}
		return nil
	})

	body, err := f.prepare(t.Context(), "Book", `{"zone": "a", "items": [{"parts": [{}]}], "extras": {"x": {}}}`)
	require.NoError(t, err)

	var book freightv1.Book
	require.NoError(t, codec.Unmarshal(body.ContentType, body.Data, &book))
	got, err := codec.JSON(&book)
	require.NoError(t, err)
	require.JSONEq(t, `{"zone": "a", "quotedFor": "service:inbound.scans in acme", "gifts": [{"sku": "pen"}],
		"priceCents": 3, "items": [{"parts": [{"priceCents": 1}]}], "extras": {"x": {"priceCents": 2}}}`, string(got))
}

func TestInvalidInputDoesNotReachTheFunction(t *testing.T) {
	f := newFixture(func(context.Context, *freightv1.Book) error { return errors.New("the function was called") })
	for body, field := range map[string]string{
		`{}`: "zone",
		`{"zone": "a", "items": [{}, {}, {}, {}]}`:       "items",
		`{"zone": "a", "box": {"sku": "much too long"}}`: "box.sku",
		`{"zone": "a", "items": [{"sku": "\u0000"}]}`:    "items[0].sku",
	} {
		t.Run(field, func(t *testing.T) {
			_, err := f.prepare(t.Context(), "Book", body)
			fields := requireRejection(t, err, wire.CodeInvalid)
			require.Len(t, fields, 1, "the rules of prepared fields must not apply yet")
			require.Equal(t, field, fields[0].Field)
		})
	}

	t.Run("decimal places", func(t *testing.T) {
		_, err := f.prepare(t.Context(), "Book", `{"zone": "a", "priceCents": "0.00"}`)
		requireRejection(t, err, wire.CodeMalformed)
	})
	t.Run("malformed", func(t *testing.T) {
		_, err := f.prepare(t.Context(), "Book", `{`)
		requireRejection(t, err, wire.CodeMalformed)
	})
}

func TestBugsAreLoggedAndNotRevealed(t *testing.T) {
	const changed = "has changed a field"
	for name, tc := range map[string]struct {
		quote  func(*freightv1.Book) error
		logged string
	}{
		"error":           {func(*freightv1.Book) error { return errors.New("secret") }, "secret"},
		"not found":       {func(*freightv1.Book) error { return event.ErrNotFound }, "not found"},
		"unknown outcome": {func(*freightv1.Book) error { return event.ErrOutcomeUnknown }, "outcome unknown"},
		"panic":           {func(*freightv1.Book) error { panic("secret") }, "preparer_test.go"},
		"Goexit":          {func(*freightv1.Book) error { runtime.Goexit(); return nil }, "Goexit"},
		"invalid text":    {func(b *freightv1.Book) error { b.QuotedFor = new("\xff"); return nil }, "UTF-8"},
		"missing price":   {func(*freightv1.Book) error { return nil }, "field priceCents invalid"},
		"changed field":   {func(b *freightv1.Book) error { b.Zone = "b"; return nil }, changed},
		"changed item":    {func(b *freightv1.Book) error { b.Items[0].Sku = "b"; return nil }, changed},
		"removed item":    {func(b *freightv1.Book) error { b.Items = nil; return nil }, changed},
		"added message":   {func(b *freightv1.Book) error { b.Box = &freightv1.Item{}; return nil }, changed},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(func(_ context.Context, book *freightv1.Book) error { return tc.quote(book) })
			_, err := f.prepare(t.Context(), "Book", `{"zone": "a", "items": [{}]}`)
			requireRejection(t, err, wire.CodeInternal)
			require.NotContains(t, err.Error(), "secret")
			require.Contains(t, f.logged.String(), tc.logged)
		})
	}
}

func TestRulesOfWholeMessagesAreLeftToTheProcessor(t *testing.T) {
	f := newFixture(func(_ context.Context, book *freightv1.Book) error {
		book.PriceCents = 1
		book.Items[0].PriceCents = 2
		return nil
	})

	_, err := f.prepare(t.Context(), "Book", `{"zone": "a", "items": [{}]}`)
	require.NoError(t, err)
}

func TestTemporaryErrorsCanBeRetried(t *testing.T) {
	for name, cause := range map[string]error{
		"unavailable": event.ErrUnavailable,
		"timeout":     context.DeadlineExceeded,
		"shutdown":    &pgconn.PgError{Code: "57P01"},
		"network":     fmt.Errorf("get rates: %w", &net.OpError{Op: "dial", Err: errors.New("connection refused")}),
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(func(context.Context, *freightv1.Book) error { return cause })
			_, err := f.prepare(t.Context(), "Book", `{"zone": "a"}`)
			require.True(t, wire.SafeToRetry(err), "got %v, want an error that is safe to retry", err)
		})
	}
}

func TestAFunctionThatHangsStopsOnlyItsCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		release := make(chan struct{})
		f := newFixture(func(_ context.Context, book *freightv1.Book) error {
			calls.Add(1)
			<-release
			book.PriceCents = 1
			return nil
		})

		began := time.Now()
		var senders sync.WaitGroup
		for range maxCalls + 10 {
			senders.Go(func() {
				if _, err := f.prepare(t.Context(), "Book", `{"zone": "a"}`); !errors.Is(err, event.ErrUnavailable) {
					t.Errorf("got %v, want ErrUnavailable", err)
				}
			})
		}

		senders.Wait()
		require.Equal(t, timeout, time.Since(began))
		require.EqualValues(t, maxCalls/4, calls.Load(), "calls that hang: the share of one sender in a tenant")

		_, err := f.prepare(t.Context(), "Charge", `{}`)
		require.NoError(t, err, "another type of command")

		close(release)
		_, err = f.prepare(t.Context(), "Book", `{"zone": "a"}`)
		require.NoError(t, err, "after the function has recovered")
	})
}

func TestNoCallStartsAfterTheSendersDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		f := newFixture(func(context.Context, *freightv1.Book) error {
			calls.Add(1)
			return nil
		})

		ctx, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		for range 100 {
			_, err := f.prepare(ctx, "Book", `{"zone": "a"}`)
			require.ErrorIs(t, err, event.ErrUnavailable)
		}

		synctest.Wait()
		require.Zero(t, calls.Load())
		require.Empty(t, f.logged.String())
	})
}

func TestOtherCommandsCostNothing(t *testing.T) {
	f := newFixture(nil)
	ctx := t.Context()
	command := wire.Command{Type: "freight.v1.Note", Prepared: "forged"}
	allocations := testing.AllocsPerRun(100, func() {
		if _, err := f.Prepare(ctx, principal.Principal{}, &command, wire.Body{}); err != nil {
			t.Error(err)
		}
	})
	require.Zero(t, allocations)
	require.Empty(t, command.Prepared)
}

func TestUnexpectedEndOfInputIsRepeated(t *testing.T) {
	prepareAfter := func(t *testing.T, failures int) error {
		f := newFixture(func(_ context.Context, book *freightv1.Book) error {
			book.PriceCents = 1
			failures--
			if failures >= 0 {
				return io.ErrUnexpectedEOF
			}

			return nil
		})
		_, err := f.prepare(t.Context(), "Book", `{"zone": "a"}`)
		return err
	}

	synctest.Test(t, func(t *testing.T) {
		require.NoError(t, prepareAfter(t, 2), "two broken connections")
		requireRejection(t, prepareAfter(t, 100), wire.CodeInternal)
	})
}

func TestQuotedValuesAreNotLogged(t *testing.T) {
	_, parseErr := time.Parse(time.DateOnly, "Quirinal")
	for name, fail := range map[string]func() error{
		"error":  func() error { return parseErr },
		"outage": func() error { return errors.Join(event.ErrUnavailable, parseErr) },
		"panic":  func() error { panic(parseErr) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(func(context.Context, *freightv1.Book) error { return fail() })
			_, err := f.prepare(t.Context(), "Book", `{"zone": "a"}`)
			require.NotContains(t, err.Error(), "Quirinal")
			require.Contains(t, f.logged.String(), "parsing time")
			require.NotContains(t, f.logged.String(), "Quirinal")
		})
	}
}
