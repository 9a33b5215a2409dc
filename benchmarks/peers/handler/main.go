// Command handler serves the queries of orders as a team would write them with pgx. It reads the table of cqrsflow's
// list, with the same indexes and as many connections. It takes no snapshot, counts only if its page is full, and does
// not look for dead letters. See benchmarks/README.md.
package main

import (
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/setup"
)

// These are the defaults of cqrsflow.
const (
	connections = 16
	pageSize    = 50
	maxTotal    = 1000
)

func main() {
	table := flag.String("table", "", "the table of the list")
	issuer := flag.String("issuer", "", "the issuer of access tokens")
	key := flag.String("key", "", "its public key, in hexadecimal digits")
	s := setup.Parse()

	config := setup.Must(pgxpool.ParseConfig(s.Postgres))
	config.MaxConns = connections
	db := setup.Must(pgxpool.NewWithConfig(context.Background(), config))

	list := orders{db: db, from: " FROM " + *table}
	mux := http.NewServeMux()
	mux.Handle("GET /v1/orders/{id}", serve(list.get))
	mux.Handle("GET /v1/orders", serve(list.find))

	publicKey := ed25519.PublicKey(setup.Must(hex.DecodeString(*key)))
	setup.Check(http.ListenAndServe(s.HTTP, requireClerk(*issuer, publicKey, db, mux)))
}

func serve[T any](read func(*http.Request) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := read(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}

		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(body) // the client reports a failed write
	}
}

type order struct {
	ID        string          `json:"id"`
	Version   int64           `json:"version"`
	CreatedAt time.Time       `json:"createdAt"`
	UpdatedAt time.Time       `json:"updatedAt"`
	State     json.RawMessage `json:"state"`
}

type page struct {
	Items []order `json:"items"`
	Total int     `json:"total"`
}

const selectOrder = "SELECT id, version, created_at, updated_at, state"

func scanOrder(row pgx.CollectableRow) (o order, err error) {
	err = row.Scan(&o.ID, &o.Version, &o.CreatedAt, &o.UpdatedAt, (*[]byte)(&o.State))

	return o, err
}

// orders reads the list.
type orders struct {
	db   *pgxpool.Pool
	from string
}

func (o orders) get(r *http.Request) (order, error) {
	rows, _ := o.db.Query(r.Context(), selectOrder+o.from+" WHERE id = $1", r.PathValue("id"))

	return pgx.CollectOneRow(rows, scanOrder)
}

// find filters by the customer or by the status. Its conditions are the expressions of the list's indexes.
func (o orders) find(r *http.Request) (page, error) {
	query := r.URL.Query()
	matching := o.from + " WHERE coalesce(state->>'status', '') = $1"
	value := query.Get("status")
	if query.Has("customer") {
		matching = o.from + " WHERE left(coalesce(state->>'customer', ''), 100) = $1"
		value = query.Get("customer")
	}

	sql := fmt.Sprintf("%s%s ORDER BY created_at DESC, id DESC LIMIT %d", selectOrder, matching, pageSize)
	rows, _ := o.db.Query(r.Context(), sql, value)
	items, err := pgx.CollectRows(rows, scanOrder)
	found := page{Items: items, Total: len(items)}
	if err != nil || len(items) < pageSize {
		return found, err
	}

	sql = fmt.Sprintf("SELECT count(*) FROM (SELECT%s LIMIT %d) AS found", matching, maxTotal)
	err = o.db.QueryRow(r.Context(), sql, value).Scan(&found.Total)

	return found, err
}
