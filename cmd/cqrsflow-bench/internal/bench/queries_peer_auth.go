package bench

import (
	"crypto"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/lestrrat-go/jwx/v4/jwa"
	"github.com/lestrrat-go/jwx/v4/jwt"
)

// createPeerSessionsSQL creates the peer's own table of sessions. It has only what the check needs, in plain columns.
const createPeerSessionsSQL = `CREATE TABLE peer_sessions (
	id         text PRIMARY KEY,
	is_revoked boolean NOT NULL DEFAULT false,
	expires_at timestamptz NOT NULL)`

// requireClerk is the peer's middleware. It verifies the access token, checks the row of its session, and tests the
// role.
func requireClerk(key crypto.PublicKey, pool *pgxpool.Pool, next http.Handler) http.HandlerFunc {
	// Without further options, the library takes its fast path. It validates the times of the token by default.
	withKey := jwt.WithKey(jwa.EdDSA(), key)
	return func(w http.ResponseWriter, r *http.Request) {
		claims, err := jwt.ParseString(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), withKey)
		if err != nil {
			http.Error(w, "invalid token", http.StatusUnauthorized)
			return
		}

		session, sessionErr := jwt.Get[string](claims, "sid")
		roles, rolesErr := jwt.Get[[]any](claims, "roles")
		issuer, _ := claims.Issuer()
		audience, _ := claims.Audience()
		err = errors.Join(sessionErr, rolesErr)
		if err != nil || issuer != tokenIssuer || !slices.Contains(audience, tokenAudience) {
			http.Error(w, "invalid token", http.StatusUnauthorized)
			return
		}

		const isActiveSQL = "SELECT NOT is_revoked AND expires_at > now() FROM peer_sessions WHERE id = $1"
		var isActive bool
		err = pool.QueryRow(r.Context(), isActiveSQL, session).Scan(&isActive)
		switch {
		case err != nil && !errors.Is(err, pgx.ErrNoRows):
			http.Error(w, err.Error(), http.StatusInternalServerError)
		case !isActive:
			http.Error(w, "the session has ended", http.StatusUnauthorized)
		case !slices.Contains(roles, any(clerkRole)):
			http.Error(w, "only for clerks", http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	}
}
