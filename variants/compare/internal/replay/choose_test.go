package replay

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
)

// The selection does not depend on the order of the streams, or on how often they occur. All streams are equally
// likely.
func TestDraw(t *testing.T) {
	const streams, size = 1000, 100
	var first map[event.StreamKey]bool
	for round := range 5 {
		d := selection{selected: map[event.StreamKey]bool{}}
		for _, i := range rand.New(rand.NewPCG(uint64(round), 0)).Perm(3 * streams) {
			d.offer(event.StreamKey(fmt.Sprint("order-", i%streams)), size)
		}

		if len(d.selected) != size || len(d.heap) != size {
			t.Fatalf("%d drawn", len(d.selected))
		}
		if first == nil {
			first = d.selected
		}
		if !maps.Equal(first, d.selected) {
			t.Fatal("the selection depends on the order")
		}
	}

	low := 0
	for i := range streams / 2 {
		if first[event.StreamKey(fmt.Sprint("order-", i))] {
			low++
		}
	}

	if low < 30 || low > 70 {
		t.Errorf("%d of 100 are from the first half: similar names are selected together", low)
	}
}
