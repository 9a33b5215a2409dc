package readstore

import (
	"slices"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

func orders() *aggregates.Type {
	all := shoptest.Types()
	return all[slices.IndexFunc(all, func(t *aggregates.Type) bool { return t.Name == "order" })]
}

// The nearest kept state that belongs to a moment is where folding begins.
func TestKeptStates(t *testing.T) {
	typ := orders()
	var f stateCache
	at := func(v event.Version) time.Time { return time.Unix(int64(v), 0).UTC() }
	for v := event.Version(1); v <= 3*cacheInterval+1; v++ {
		f.add(typ, event.Address{Stream: "o1"}, aggregates.Snapshot{
			State:        &orderv1.OrderState{Customer: at(v).String()},
			Version:      v,
			RecordedTime: at(v),
		})
	}

	for _, c := range []struct {
		at   At
		want event.Version
	}{
		{At{}, 3 * cacheInterval},
		{At{Version: 2*cacheInterval + 1}, 2 * cacheInterval},
		{At{Version: cacheInterval}, cacheInterval},
		{At{Version: cacheInterval - 1}, 0},
		{At{RecordedAt: at(2*cacheInterval - 1)}, cacheInterval},
		{At{EffectiveAt: at(5 * cacheInterval)}, 0},
	} {
		s := f.latestBefore(typ, event.Address{Stream: "o1"}, c.at)
		if s.Version != c.want || c.want > 0 && s.State.(*orderv1.OrderState).Customer != at(c.want).String() {
			t.Errorf("%+v: %+v", c.at, s)
		}
	}

	if s := f.latestBefore(typ, event.Address{Stream: "o2"}, At{}); s.Version != 0 {
		t.Errorf("another stream: %+v", s)
	}
}

// Memory is bounded. The streams that were read last stay.
func TestKeptStatesAreFew(t *testing.T) {
	typ := orders()
	var f stateCache
	large := &orderv1.OrderState{Customer: string(make([]byte, maxCacheBytes/10))}
	for i := range 30 {
		f.add(typ, event.Address{
			Stream: event.StreamID(rune('a' + i)),
		}, aggregates.Snapshot{State: large, Version: cacheInterval})
		f.latestBefore(typ, event.Address{Stream: "a"}, At{})
	}

	if f.bytes > maxCacheBytes || len(f.streams) != len(f.used) || len(f.streams) < 5 ||
		f.streams[event.Address{Stream: "a"}] == nil {
		t.Errorf("%d bytes of %d streams: %v", f.bytes, len(f.streams), f.used)
	}
}
