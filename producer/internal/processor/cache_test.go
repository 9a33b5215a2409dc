package processor

import (
	"fmt"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
)

// The caches of all open partitions share one budget. Each cache shrinks when another one is opened, and grows when
// another one is closed.
func TestCachesShareABudget(t *testing.T) {
	const size, entries = 1000, 40
	b := &budget{bytes: entries * (size + entryOverhead)}
	fill := func(c *cache) int {
		for i := range 2 * entries {
			c.put(&loadedStream{id: event.StreamKey(fmt.Sprint(i)), bytes: size})
		}

		if c.used != c.order.Len()*(size+entryOverhead) || len(c.entries) != c.order.Len() {
			t.Errorf("%d entries, %d in order, use %d bytes", len(c.entries), c.order.Len(), c.used)
		}

		return c.order.Len()
	}
	first := newCache(b)
	if n := fill(first); n != entries {
		t.Errorf("a single cache keeps %d entries, want %d", n, entries)
	}

	second := newCache(b)
	if n := fill(second) + fill(first); n != entries {
		t.Errorf("two caches keep %d entries, want %d", n, entries)
	}

	if _, ok := first.get("0"); ok {
		t.Error("the oldest entry is still there")
	}

	second.close()
	if n := fill(first); n != entries {
		t.Errorf("the remaining cache keeps %d entries, want %d", n, entries)
	}
}
