package event_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestStreamID(t *testing.T) {
	for _, good := range []string{"o", "o-1", "A.b_c:d-9", strings.Repeat("x", maxsize.StreamID)} {
		if id, err := wire.ParseStreamID(good); err != nil || string(id) != good {
			t.Errorf("%q: %v", good, err)
		}
	}

	for _, bad := range []string{
		"", "a b", "a/b", "ö", ".", "..", "!checkpoint", "a\x00",
		strings.Repeat("x", maxsize.StreamID+1),
	} {
		if _, err := wire.ParseStreamID(bad); !errors.Is(err, event.ErrInvalid) {
			t.Errorf("%q: got %v, want ErrInvalid", bad, err)
		}
	}
}

func TestCommandID(t *testing.T) {
	for id, good := range map[string]bool{
		"a":                     true,
		"with space ~":          true,
		strings.Repeat("x", 64): true,
		"":                      false,
		strings.Repeat("x", 65): false,
		"tab\t":                 false,
		"ö":                     false,
	} {
		if err := wire.CheckCommandID(id); (err == nil) != good {
			t.Errorf("%q: %v", id, err)
		}
	}
}

func TestPosition(t *testing.T) {
	p := event.Position{Aggregate: "order", Partition: 3, Offset: 1024}
	if p.String() != "order/3@1024" {
		t.Error(p.String())
	}

	ps, err := wire.ParsePositions(" order/3@1024, customer/0@0 ,")
	if err != nil || len(ps) != 2 || ps[0] != p || wire.FormatPositions(ps) != "order/3@1024, customer/0@0" {
		t.Error(ps, err)
	}
	if (event.Position{}).String() != "" || wire.FormatPositions([]event.Position{{}}) != "" {
		t.Error("the zero position has a text")
	}

	for _, bad := range []string{
		"order", "order/3", "/3@1", "order/-1@1", "order/3@-1", "order/3@x",
		"order/9999999999@1",
	} {
		if _, err := event.ParsePosition(bad); !errors.Is(err, event.ErrMalformed) {
			t.Errorf("%q: got %v, want ErrMalformed", bad, err)
		}
	}
}

func FuzzPosition(f *testing.F) {
	f.Add("order/3@1024")
	f.Fuzz(func(t *testing.T, s string) {
		p, err := event.ParsePosition(s)
		if err != nil {
			return
		}

		if again, err := event.ParsePosition(p.String()); err != nil || again != p {
			t.Errorf("%q: %+v, then %+v, %v", s, p, again, err)
		}
	})
}

func TestKindsHaveNames(t *testing.T) {
	for k, want := range map[event.Kind]string{
		0:              "unknown",
		event.Accepted: "accepted",
		event.Rejected: "rejected",
		event.Conflict: "conflict",
		event.Denied:   "denied",
		event.Invalid:  "invalid",
		200:            "unknown",
	} {
		if k.String() != want {
			t.Errorf("Kind(%d) is %s, want %s", k, k, want)
		}
	}
}

func TestSafeToRetry(t *testing.T) {
	for _, c := range []struct {
		err  error
		want bool
	}{
		{nil, false},
		{fmt.Errorf("reading: %w", event.ErrUnavailable), true},
		{event.ErrOutcomeUnknown, false},
		{event.ErrCorrupt, false},
		{fmt.Errorf("%w: %w", event.ErrUnavailable, context.Canceled), false},
		{fmt.Errorf("%w: %w", event.ErrUnavailable, context.DeadlineExceeded), false},
	} {
		if wire.SafeToRetry(c.err) != c.want {
			t.Errorf("SafeToRetry(%v) = %v, want %v", c.err, !c.want, c.want)
		}
	}

	if err := event.Reject("no_way", "not %d", 7); err.Error() != "no_way: not 7" {
		t.Error(err)
	}
}

// Other systems store the key, so its form must not change.
func TestIdempotencyKey(t *testing.T) {
	t.Parallel()
	original := event.Envelope{
		Tenant: "acme", Aggregate: "order", Stream: "o-1", Version: 3, RecordedTime: time.UnixMicro(1790000000123456),
	}
	const want = "acme/order/o-1/3@1790000000123456"
	if got := original.IdempotencyKey(); got != want {
		t.Errorf("the key is %s, want %s", got, want)
	}

	restored := original
	restored.Boundary = "sales"
	restored.Partition = 1
	restored.Offset = 2
	restored.CommandOffset = 3
	if got := restored.IdempotencyKey(); got != want {
		t.Errorf("after a restore has moved the event, the key is %s, want %s", got, want)
	}

	replacement := original
	replacement.RecordedTime = original.RecordedTime.Add(time.Microsecond)
	if replacement.IdempotencyKey() == want {
		t.Error("a new event with the version of a lost event has the same key")
	}
}
