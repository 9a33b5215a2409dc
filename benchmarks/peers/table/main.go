// Command table is a table of events in PostgreSQL with an outbox to Kafka, behind the same HTTP endpoints as the
// commands of cqrsflow.
//
// It delivers events at least once. See benchmarks/README.md.
package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"buf.build/go/protovalidate"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/setup"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// connections is the size of the pool. On two cores, the program is slower with 16 or 32.
const connections = 8

func main() {
	s := setup.Parse()

	config := setup.Must(pgxpool.ParseConfig(s.Postgres))
	config.MaxConns = connections
	config.MinConns = connections
	// The table has the only copy of an event, so a commit waits for the disk, whatever the server's default is.
	config.ConnConfig.RuntimeParams["synchronous_commit"] = "on"
	// Each statement is planned only once. The tables are empty then, so the plans would otherwise not use the indexes.
	config.ConnConfig.RuntimeParams["plan_cache_mode"] = "force_generic_plan"
	config.ConnConfig.RuntimeParams["enable_seqscan"] = "off"
	db := setup.Must(pgxpool.NewWithConfig(context.Background(), config))

	go newRelay(s, config.ConnConfig.Copy()).run(context.Background())

	mux := http.NewServeMux()
	mux.Handle("POST /v1/orders/{id}/place", handle(db, &orderv1.PlaceOrder{}))
	mux.Handle("POST /v1/orders/{id}/pay", handle(db, &orderv1.PayOrder{}))
	setup.Check(http.ListenAndServe(s.HTTP, mux))
}

// handle executes commands of the same type as the example, and responds with the state of the order.
func handle(db *pgxpool.Pool, example proto.Message) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		c := command{
			id:    r.Header.Get("Idempotency-Key"),
			order: r.PathValue("id"),
			at:    time.Now(),
			body:  example.ProtoReflect().New().Interface(),
		}
		if err := decode(r.Body, c.body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}

		state, err := c.execute(r.Context(), db)
		if err != nil {
			http.Error(w, err.Error(), http.StatusUnprocessableEntity)
			return
		}

		_, _ = w.Write(setup.Must(protojson.Marshal(state))) // the client reports a failed write
	}
}

func decode(body io.Reader, into proto.Message) error {
	text, err := io.ReadAll(body)
	if err != nil {
		return err
	}

	if err := protojson.Unmarshal(text, into); err != nil {
		return fmt.Errorf("decode the command: %w", err)
	}

	return protovalidate.Validate(into)
}
