package bench

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

// What an everyday load costs is the number of small things. A slow machine makes batches larger, so these numbers do
// not grow, except for the requests that the idle system makes while a turn takes longer.
func TestCountsOfEverydayLoad(t *testing.T) {
	program, err := app.NewProgram(experiments.Part())
	if err != nil {
		t.Fatal(err)
	}

	var steps atomic.Int64
	r, err := RunShop(t.Context(), Shop{
		SQL:      SQL{Run: quiet(&steps), URL: server(t)},
		Kafka:    kafka(t),
		Features: program.Features,
		Loads:    []Load{{Rate: 20}, {}},
		Turns:    1,
		Turn:     5 * time.Second,
	}) // the period of the slow checks
	if err != nil {
		t.Fatal(err)
	}

	var text strings.Builder
	if err := r.Table(&text); err != nil || !strings.Contains(text.String(), "20 a second  cqrsflow") {
		t.Errorf("%v:\n%s", err, &text)
	}

	t.Log("\n", &text)
	busy := r.Loads[0].Ours
	table := r.Loads[0].Table
	idle := r.Loads[1].Ours
	busy.Requests -= idle.Requests * (1/busy.Rate - 1.0/20)
	if busy.Requests < 2 || busy.Requests > 18 || busy.Transactions <= 0 || busy.Transactions > 5 {
		t.Errorf("a command takes %v requests to Kafka and %v writing transactions; at most 18 and 5 are allowed",
			busy.Requests, busy.Transactions)
	}

	// The processor's two workers make 32 of them, for the sake of short takeovers. One looks for pauses.
	if idle.Requests <= 0 || idle.Requests > 47 {
		t.Errorf("%v requests a second without load; at most 47 are allowed", idle.Requests)
	}
	if bare := r.Loads[0].Bare; bare.Requests < 2 || bare.Transactions <= 0 || bare.P50Ms <= 0 {
		t.Errorf("the bare pipeline has %+v", bare)
	}
	if table.Transactions < 1 || table.P50Ms <= 0 || steps.Load() == 0 {
		t.Errorf("the table has %+v, after %d steps", table, steps.Load())
	}
}
