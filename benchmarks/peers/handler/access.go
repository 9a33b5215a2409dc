package main

import (
	"crypto/ed25519"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/lestrrat-go/jwx/v4/jwa"
	"github.com/lestrrat-go/jwx/v4/jwt"
)

const isActiveSQL = "SELECT NOT is_revoked AND expires_at > now() FROM peer_sessions WHERE id = $1"

// requireClerk verifies the access token, checks the row of its session, and tests the role.
func requireClerk(issuer string, key ed25519.PublicKey, db *pgxpool.Pool, next http.Handler) http.HandlerFunc {
	// Without further options, the library takes its fast path. It validates the times of the token by default.
	withKey := jwt.WithKey(jwa.EdDSA(), key)

	return func(w http.ResponseWriter, r *http.Request) {
		claims, err := jwt.ParseString(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), withKey)
		if err != nil {
			http.Error(w, "invalid token", http.StatusUnauthorized)
			return
		}

		issuedBy, _ := claims.Issuer()
		audience, _ := claims.Audience()
		session, sessionErr := jwt.Get[string](claims, "sid")
		roles, rolesErr := jwt.Get[[]any](claims, "roles")
		if sessionErr != nil || rolesErr != nil || issuedBy != issuer || !slices.Contains(audience, "cqrsflow") {
			http.Error(w, "invalid token", http.StatusUnauthorized)
			return
		}

		var isActive bool
		err = db.QueryRow(r.Context(), isActiveSQL, session).Scan(&isActive)
		switch {
		case err != nil && !errors.Is(err, pgx.ErrNoRows):
			http.Error(w, err.Error(), http.StatusInternalServerError)
		case !isActive:
			http.Error(w, "the session has ended", http.StatusUnauthorized)
		case !slices.Contains(roles, "clerk"):
			http.Error(w, "only for clerks", http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	}
}
