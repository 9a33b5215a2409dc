package main

import (
	"errors"
	"iter"
	"net/http"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/query"
)

// goAPI returns a route that calls the method of the Go API that its path names, and responds without the result.
func goAPI(orders *decider.Aggregate[*order.State]) cqrsflow.Part {
	handle := func(_ http.ResponseWriter, r *http.Request, app *cqrsflow.App) error {
		ctx, params := r.Context(), r.URL.Query()
		reader := cqrsflow.Read(app, orders)
		id := event.StreamID(params.Get("id"))
		options := optionsOf(r)
		limit, _ := strconv.Atoi(params.Get("limit")) // without it, everything is read
		switch r.PathValue("method") {
		case "State":
			_, err := reader.State(ctx, id, options...)
			return err
		case "Events":
			return consume(reader.Events(ctx, id, options...), limit)
		case "List":
			return consume(reader.List(ctx, options...), limit)
		case "Count":
			_, err := reader.Count(ctx, options...)
			return err
		case "Do":
			client, err := cqrsflow.Client(app, orders)
			if err != nil {
				return err
			}

			_, err = client.Do(ctx, id, &orderv1.AnnotateOrder{Text: "from Go"})
			return err
		default:
			return event.ErrNotFound
		}
	}

	return cqrsflow.Route("GET /go/{method}", handle, cqrsflow.RouteTimeout(time.Minute))
}

// optionsOf translates the parameters of a request, which are named as in the HTTP API.
func optionsOf(r *http.Request) []query.Option {
	var options []query.Option
	for name, values := range r.URL.Query() {
		value := values[0]
		version, _ := strconv.Atoi(value)
		switch name {
		case "q":
			options = append(options, query.Search(value))
		case "facets":
			options = append(options, query.Facets(value))
		case "status":
			options = append(options, query.Equal(name, value))
		case "version":
			options = append(options, query.AtVersion(event.Version(version)))
		case "after":
			options = append(options, query.AfterVersion(event.Version(version)))
		}
	}

	return options
}

// consume reads up to limit items, or all if limit is 0. A read without items would measure nothing, so it fails.
func consume[T any](items iter.Seq2[T, error], limit int) error {
	var count int
	for _, err := range items {
		count++
		if err != nil || count == limit {
			return err
		}
	}
	if count == 0 {
		return errors.New("the read has no results")
	}

	return nil
}
