package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// queryPeer is the handler that a team would write with pgx. It reads the table of the list with the same indexes and
// the same pool, after requireClerk has checked the caller. It takes no snapshot, counts only if its page is full, and
// does not look for dead letters.
type queryPeer struct {
	http.Handler
	pool *pgxpool.Pool
	from string
}

type peerOrder struct {
	ID        string          `json:"id"`
	Version   int64           `json:"version"`
	CreatedAt time.Time       `json:"createdAt"`
	UpdatedAt time.Time       `json:"updatedAt"`
	State     json.RawMessage `json:"state"`
}

type peerPage struct {
	Items []peerOrder `json:"items"`
	Total int         `json:"total"`
}

const selectPeerOrder = "SELECT id, version, created_at, updated_at, state"

func scanPeerOrder(row pgx.CollectableRow) (o peerOrder, err error) {
	err = row.Scan(&o.ID, &o.Version, &o.CreatedAt, &o.UpdatedAt, (*[]byte)(&o.State))
	return o, err
}

func newQueryPeer(ctx context.Context, cfg cqrsflow.Config) (*queryPeer, error) {
	keys, err := openTokenKeys(cfg.DataDir)
	if err != nil {
		return nil, err
	}

	key, err := keys.Key(ctx, tokenKeyID)
	if err != nil {
		return nil, err
	}

	table := pgx.Identifier{pg.Names{Prefix: cfg.Prefix}.Version("orders", 1), "states"}
	pool, err := pgxpool.NewWithConfig(ctx, cfg.Postgres)
	p := &queryPeer{pool: pool, from: " FROM " + table.Sanitize()}
	p.Handler = requireClerk(key, pool, p.routes())
	return p, err
}

func (p *queryPeer) Ready(ctx context.Context) error { return p.pool.Ping(ctx) }

func (p *queryPeer) Run(ctx context.Context) error {
	<-ctx.Done()
	p.pool.Close()
	return nil
}

func (p *queryPeer) routes() http.Handler {
	serve := func(read func(*http.Request) (any, error)) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			body, err := read(r)
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}

			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(body)
		}
	}

	mux := http.NewServeMux()
	mux.Handle("GET /v1/orders/{id}", serve(p.get))
	mux.Handle("GET /v1/orders", serve(p.list))
	return mux
}

func (p *queryPeer) get(r *http.Request) (any, error) {
	rows, _ := p.pool.Query(r.Context(), selectPeerOrder+p.from+" WHERE id = $1", r.PathValue("id"))
	return pgx.CollectOneRow(rows, scanPeerOrder)
}

func (p *queryPeer) list(r *http.Request) (any, error) {
	const pageSize = 50
	query := r.URL.Query()
	matching := p.from + " WHERE coalesce(state->>'status', '') = $1"
	value := query.Get("status")
	if query.Has("customer") {
		matching = p.from + " WHERE left(coalesce(state->>'customer', ''), 100) = $1"
		value = query.Get("customer")
	}

	sql := fmt.Sprintf("%s%s ORDER BY created_at DESC, id DESC LIMIT %d", selectPeerOrder, matching, pageSize)
	rows, _ := p.pool.Query(r.Context(), sql, value)
	items, err := pgx.CollectRows(rows, scanPeerOrder)
	page := peerPage{Items: items, Total: len(items)}
	if err != nil || len(items) < pageSize {
		return page, err
	}

	sql = fmt.Sprintf("SELECT count(*) FROM (SELECT%s LIMIT %d) AS found", matching, readstore.MaxTotal)
	err = p.pool.QueryRow(r.Context(), sql, value).Scan(&page.Total)
	return page, err
}
