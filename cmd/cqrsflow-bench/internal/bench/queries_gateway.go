package bench

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	shoporder "github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// gatewayRole is the child that runs the roles gateway and api, with the built-in accounts and the shop's policies.
const gatewayRole = "gateway"

// The files of that child, in the directory of the sandbox. The peer also reads the keys.
const (
	tokenKeysDir = "token-keys"
	routesFile   = "routes.yaml"
)

// The claims of the access tokens, and the ID of their key.
const (
	tokenIssuer   = "https://bench.example"
	tokenAudience = "cqrsflow"
	tokenKeyID    = "bench"
	clerkRole     = "clerk"
)

// gatewayRoutes has a rate limit that is checked, but never reached.
const gatewayRoutes = `
builtin: false
limits:
  bench: {requests: 1000000, window: 1s, by: principal}
routes:
  - {get: /v1/orders, backend: api, limits: [bench], waits: true}
  - {get: "/v1/orders/{id}", backend: api, limits: [bench], waits: true}
`

func newGateway(cfg cqrsflow.Config, parts []cqrsflow.Part) (*cqrsflow.App, error) {
	cfg.ProcessRoles = []string{gatewayRole, apiRole}
	cfg.PolicyMode = "enforce"
	cfg.PrincipalKeys = principalKeys
	return cqrsflow.New(cfg, append(parts,
		cqrsflow.Policies(shoporder.Policies),
		gateway.Config{Routes: filepath.Join(cfg.DataDir, routesFile)}.Part(),
		accounts.Config{Issuer: tokenIssuer, TokenKeys: filepath.Join(cfg.DataDir, tokenKeysDir)}.Part(),
	)...)
}

// prepareGateway creates the files and the topics that newGateway needs. It returns the issuer of access tokens.
func prepareGateway(ctx context.Context, s *sandbox) (*token.Issuer, error) {
	if err := os.WriteFile(filepath.Join(s.env.dir, routesFile), []byte(gatewayRoutes), 0o600); err != nil {
		return nil, err
	}

	if err := applyTopology(ctx, s.env, s.topology, append(slices.Clip(s.parts), accounts.Part())); err != nil {
		return nil, err
	}

	if err := token.EnsureKey(filepath.Join(s.env.dir, tokenKeysDir), tokenKeyID); err != nil {
		return nil, err
	}

	keys, err := openTokenKeys(s.env.dir)
	if err != nil {
		return nil, err
	}

	return token.NewIssuer(token.IssuerConfig{Issuer: tokenIssuer, Audience: tokenAudience, Keys: keys.Keys})
}

func openTokenKeys(sandboxDir string) (*token.Folder, error) {
	return token.OpenFolder(filepath.Join(sandboxDir, tokenKeysDir), slog.New(slog.DiscardHandler))
}

// idleClerks is the number of users with a session who send no requests, so that the tables have a realistic size.
const idleClerks = 1000

// insertSessionsSQL writes the rows that a registration and a login leave for each clerk, and the same sessions in the
// peer's table. Real logins would need the role identity, and a minute for hashing the passwords.
const insertSessionsSQL = `
	WITH clerks AS (
		SELECT 'clerk-' || n AS id, now() + interval '1 day' AS expires_at, encode(sha256(''), 'base64') AS hash
		FROM generate_series(0, $1::int - 1) AS n),
	users AS (
		INSERT INTO {accounts}.users (id, version, changed_at, state)
		SELECT id, 4, now(), jsonb_build_object(
			'status', 'USER_STATUS_ACTIVE', 'since', now(), 'email', id || '@example.com', 'name', id,
			'roles', ARRAY['clerk'], 'registeredAt', now(), 'credential', '$argon2id$v=19$m=19456,t=2,p=1$' || hash,
			'credentialVersion', '1', 'passwordChangedAt', now(), 'lastLoginAt', now(),
			'devices', ARRAY[jsonb_build_object('device', hash, 'label', 'Firefox on Linux', 'rememberedAt', now())])
		FROM clerks),
	sessions AS (
		INSERT INTO {accounts}.sessions (id, version, changed_at, state)
		SELECT id, 1, now(), jsonb_build_object(
			'status', 'SESSION_STATUS_ACTIVE', 'user', id, 'methods', ARRAY['password'], 'authenticatedAt', now(),
			'origin', jsonb_build_object('source', hash, 'device', hash), 'startedAt', now(), 'refreshedAt', now(),
			'expiresAt', expires_at, 'idleExpiresAt', expires_at, 'idle', '3600s', 'token', hash)
		FROM clerks)
	INSERT INTO peer_sessions (id, expires_at) SELECT id, expires_at FROM clerks`

// startSessions creates a user and a session for each client. The gateway must have created its tables.
func startSessions(ctx context.Context, s *sandbox, clients int) error {
	db := pg.DB{Pool: s.db.Store.Pool().Pool, Names: pg.Names{Prefix: s.env.prefix}}
	if _, err := db.Exec(ctx, createPeerSessionsSQL); err != nil {
		return fmt.Errorf("create the peer's table of sessions: %w", err)
	}

	if _, err := db.Exec(ctx, insertSessionsSQL, clients+idleClerks); err != nil {
		return fmt.Errorf("create sessions: %w", err)
	}

	_, err := db.Exec(ctx, "VACUUM ANALYZE {accounts}.users, {accounts}.sessions, peer_sessions")
	return err
}

// revokeSession ends the session of a clerk, for the gateway and for the peer.
func revokeSession(ctx context.Context, s *sandbox, clerk int) error {
	db := pg.DB{Pool: s.db.Store.Pool().Pool, Names: pg.Names{Prefix: s.env.prefix}}
	_, err := db.Exec(ctx, `WITH peer AS (UPDATE peer_sessions SET is_revoked = true WHERE id = $1)
		UPDATE {accounts}.sessions SET version = version + 1, state = state || '{"status": "SESSION_STATUS_REVOKED"}'
		WHERE id = $1`, clerkID(clerk))
	return err
}

// clerkID returns the ID of a clerk, which is also the ID of the clerk's session.
func clerkID(clerk int) string { return "clerk-" + strconv.Itoa(clerk) }

// authorize returns a header with a new access token for the session of a clerk.
func authorize(issuer *token.Issuer, clerk int, roles ...string) (http.Header, error) {
	access, _, err := issuer.Issue(clerkID(clerk), clerkID(clerk), roles, []string{"password"}, time.Now())
	return http.Header{"Authorization": {"Bearer " + access.Reveal()}}, err
}
