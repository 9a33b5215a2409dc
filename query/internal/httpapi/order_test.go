package httpapi_test

import (
	"fmt"
	"net/http"
	"testing"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// sequences returns the sequences of the events on all pages of a path.
func (l *live) sequences(t *testing.T, path string) string {
	t.Helper()
	var pages [][]int64
	for next := path; ; {
		list := apitest.Decode[api.EventList](t, l.get(next).Want(http.StatusOK).Body)
		pages = append(pages, sequencesOf(list))
		if list.Cursor == "" {
			return fmt.Sprint(pages)
		}

		next = path + "&cursor=" + list.Cursor
	}
}

func sequencesOf(list api.EventList) (sequences []int64) {
	for _, e := range list.Items {
		sequences = append(sequences, e.Sequence)
	}

	return sequences
}

func TestOrderOfEvents(t *testing.T) {
	l := newLive(t)
	line := &orderv1.Line{Sku: "x", Name: "x", Quantity: 1, Price: &typev1.Money{Amount: "1", Currency: "EUR"}}
	l.side.Command("order", "a", &orderv1.PlaceOrder{Customer: "c1", Lines: []*orderv1.Line{line}}, apitest.Start)
	annotate := func() {
		events, _ := l.side.Decide("order", "a", &orderv1.AnnotateOrder{Text: "note"}, apitest.Start, apitest.Start)
		events[0].CorrelationID = "notes"
		l.side.Apply("history", events...)
	}
	for range 4 {
		annotate()
	}

	for path, want := range map[string]string{
		"/v1/orders/a/events?limit=2":                       "[[1 2] [3 4] [5]]",
		"/v1/orders/a/events?limit=2&order=newest":          "[[5 4] [3 2] [1]]",
		"/v1/orders/a/events?limit=2&order=newest&after=2":  "[[5 4] [3]]",
		"/v1/orders/a/events?limit=2&order=newest&after=5":  "[[]]",
		"/v1/events?correlation=notes&limit=3":              "[[2 3 4] [5]]",
		"/v1/events?correlation=notes&limit=3&order=newest": "[[5 4 3] [2]]",
	} {
		t.Run(path, func(t *testing.T) {
			if got := l.sequences(t, path); got != want {
				t.Errorf("the pages are %s, want %s", got, want)
			}
		})
	}

	t.Run("a cursor of the other order", func(t *testing.T) {
		const path = "/v1/events?correlation=notes&limit=1"
		cursor := apitest.Decode[api.EventList](t, l.get(path).Body).Cursor
		l.get(path + "&order=newest&cursor=" + cursor).Want(http.StatusBadRequest)
	})

	t.Run("live, past the first page", func(t *testing.T) {
		stream := livetest.Open(t, http.StatusOK, l.url+"/v1/orders/a/events?limit=2")
		first := apitest.Decode[api.EventList](t, stream.Until(t, `"items"`))
		if got := fmt.Sprint(sequencesOf(first)); got != "[4 5]" {
			t.Fatalf("the first message has %s, want [4 5]", got)
		}

		annotate()
		stream.Until(t, `"sequence":6`)
	})
}
