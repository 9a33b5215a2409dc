package main

import (
	"fmt"
	"log"
	"net/http"

	"example.com/shop/ticket"
	ticketv1 "example.com/shop/ticket/v1"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// complaints is a custom HTTP handler. It opens a ticket as the caller.
func complaints(app *cqrsflow.App) http.HandlerFunc {
	tickets, err := cqrsflow.Client(app, ticket.Aggregate)
	if err != nil {
		log.Fatal(err)
	}

	return func(w http.ResponseWriter, r *http.Request) {
		who, err := authenticate(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusUnauthorized)
			return
		}

		ctx := principal.NewContext(r.Context(), who)
		opened, err := tickets.Do(ctx, event.StreamID(r.PathValue("id")), &ticketv1.Open{
			Subject:  r.FormValue("about"),
			Customer: who.ID,
		})
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}

		fmt.Fprintf(w, "We look into it: %s\n", opened.State.GetSubject())
	}
}
