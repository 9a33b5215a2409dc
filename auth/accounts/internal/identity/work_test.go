//go:build integration || full

package identity_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// workRecorder records the queries and hashes that delay a response. It ignores background tasks.
type workRecorder struct {
	mu  sync.Mutex
	did []string
}

// beforeResponse is a key in the contexts of requests. Background tasks do not inherit it.
type beforeResponse struct{}

func (w *workRecorder) add(ctx context.Context, what string) {
	if ctx.Value(beforeResponse{}) != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.did = append(w.did, what)
	}
}

// take returns the work that was recorded since the last call. The list is sorted, because some work runs in parallel.
func (w *workRecorder) take() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	slices.Sort(w.did)
	did := strings.Join(w.did, ", ")
	w.did = nil
	return did
}

// TraceQueryStart implements pgx.QueryTracer.
func (w *workRecorder) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	w.add(ctx, "query")
	return ctx
}

// TraceQueryEnd implements pgx.QueryTracer.
func (w *workRecorder) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// TraceBatchStart implements pgx.BatchTracer.
func (w *workRecorder) TraceBatchStart(ctx context.Context, _ *pgx.Conn, b pgx.TraceBatchStartData) context.Context {
	w.add(ctx, fmt.Sprintf("transaction's part with %d queries", b.Batch.Len()))
	return ctx
}

// TraceBatchQuery implements pgx.BatchTracer.
func (w *workRecorder) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}

// TraceBatchEnd implements pgx.BatchTracer.
func (w *workRecorder) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}

type countedPasswords struct {
	identity.Passwords
	*workRecorder
}

func (c countedPasswords) Hash(ctx context.Context, plain secret.Text) (string, error) {
	c.add(ctx, "hash")
	return c.Passwords.Hash(ctx, plain)
}

func (c countedPasswords) Verify(ctx context.Context, plain secret.Text, phc string) (bool, error) {
	c.add(ctx, "hash with "+strings.Join(strings.Split(phc, "$")[:4], "$")) // without the salt and the key
	return c.Passwords.Verify(ctx, plain, phc)
}

// The duration of a login, a registration or a reset does not reveal whether the account exists, because the same work
// is done before the response.
func TestSameWorkForUnknownAccounts(t *testing.T) {
	w := &workRecorder{}
	_, c, _ := newLoggedInFixture(t, options{
		tracer: w,
		change: func(cfg *identity.Config) { cfg.Passwords = countedPasswords{cfg.Passwords, w} },
	})
	c.cookies, c.access = nil, "" // the cookie of a known device
	same := func(path, hashes string, status int, body func(email string) object) {
		t.Helper()
		w.take()
		c.source = "192.0.2.10:1"
		a := c.post(path, body(ada))
		known := w.take()
		c.source = "192.0.2.11:1"
		b := c.post(path, body("nobody@example.org"))
		if unknown := w.take(); a.status != status || b.status != status || known != unknown ||
			!strings.Contains(known, hashes) {
			t.Errorf("%s: %d after %s for a known account, %d after %s for an unknown one",
				path, a.status, known, b.status, unknown)
		}
	}
	login := func(email string) object { return object{"email": email, "password": otherPassword} }
	for range user.Attempts.DelayAfter {
		same("/v1/auth/login", "hash with $argon2id$", 401, login)
	}

	same("/v1/auth/login", "transaction", 429, login)
	same("/v1/auth/password/reset", "query", 202, func(email string) object { return object{"email": email} })
	same("/v1/auth/register", "query", 202, func(email string) object { return object{"email": email} })
}
