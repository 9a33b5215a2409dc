// Command service is an application with its own router and authentication that uses cqrsflow for its tickets.
package main

import (
	"context"
	"errors"
	"log"
	"net/http"
	"os/signal"
	"syscall"

	"example.com/shop/ticket"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	app, err := cqrsflow.New(cqrsflow.Config{Authenticate: authenticate},
		cqrsflow.Aggregate(ticket.Aggregate, cqrsflow.List("customer"), cqrsflow.Search("subject")),
		cqrsflow.Policies(ticket.Policies), // users see and change only their own tickets
		console.Part(), embedded.Part())    // Kafka and PostgreSQL, until Config names your own
	if err != nil {
		log.Fatal(err)
	}

	mux := http.NewServeMux()
	mux.Handle("/", app) // /v1/tickets?q=printer&facets=customer, /docs, /console/
	mux.Handle("POST /complaints/{id}", complaints(app))
	go func() { log.Fatal(http.ListenAndServe("localhost:8000", mux)) }()
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
}

// authenticate is a stub that accepts any name and checks no password. Replace it with your own authentication.
func authenticate(r *http.Request) (principal.Principal, error) {
	name, _, ok := r.BasicAuth()
	if !ok {
		return principal.Principal{}, errors.New("not logged in")
	}

	return principal.Principal{Kind: principal.User, ID: name}, nil
}
