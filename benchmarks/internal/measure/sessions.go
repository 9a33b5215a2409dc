package measure

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const (
	issuerURL  = "https://bench.example"
	tokenKeyID = "bench"
	clerkRole  = "clerk"
	// idleClerks is the number of users with a session who send no requests, so that the tables have a realistic size.
	idleClerks = 1000
)

// tokenIssuer signs access tokens as the role identity does.
type tokenIssuer struct {
	public  ed25519.PublicKey
	private ed25519.PrivateKey
}

// newTokenIssuer creates a key, and a folder with that key for the setting identity.token_keys.
func newTokenIssuer(dir string) (*tokenIssuer, error) {
	public, private, _ := ed25519.GenerateKey(nil) // never fails
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, err
	}

	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}

	text := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	return &tokenIssuer{public, private}, os.WriteFile(filepath.Join(dir, tokenKeyID+".pem"), text, 0o600)
}

// clerkID returns the ID of a clerk, which is also the ID of the clerk's session.
func clerkID(clerk int) string { return "clerk-" + strconv.Itoa(clerk) }

// header returns a header with a new access token for the session of a clerk.
func (t *tokenIssuer) header(clerk int, roles ...string) http.Header {
	encode := func(members map[string]any) string {
		text, _ := json.Marshal(members) // has only texts and numbers
		return base64.RawURLEncoding.EncodeToString(text)
	}

	now := time.Now().Unix()
	signed := encode(map[string]any{"alg": "EdDSA", "kid": tokenKeyID, "typ": "at+jwt"}) + "." + encode(map[string]any{
		"iss": issuerURL, "aud": []string{"cqrsflow"}, "jti": rand.Text(), "iat": now, "nbf": now, "exp": now + 300,
		"sub": clerkID(clerk), "sid": clerkID(clerk), "roles": append([]string{}, roles...),
		"amr": []string{"password"},
	})
	signature := base64.RawURLEncoding.EncodeToString(ed25519.Sign(t.private, []byte(signed)))
	return http.Header{"Authorization": {"Bearer " + signed + "." + signature}}
}

//go:embed sessions.sql
var sessionsSQL string

// executeOnAccounts runs statements in which {accounts} stands for the schema of cqrsflow's accounts.
func (p *pipeline) executeOnAccounts(ctx context.Context, sql string, args ...any) error {
	_, err := p.db.Exec(ctx, strings.ReplaceAll(sql, "{accounts}", p.schemaPrefix()+"_accounts"), args...)
	return err
}

// startSessions creates the users and their sessions, as soon as cqrsflow has created its tables.
func (p *pipeline) startSessions(ctx context.Context) error {
	sql := strings.ReplaceAll(sessionsSQL, "{clerks}", strconv.Itoa(queryClients+idleClerks))
	err := awaitServer(ctx, "create sessions", func(ctx context.Context) error { return p.executeOnAccounts(ctx, sql) })
	if err != nil {
		return err
	}

	return p.executeOnAccounts(ctx, "VACUUM ANALYZE {accounts}.users, {accounts}.sessions, peer_sessions")
}

const revokeSessionSQL = `WITH peer AS (UPDATE peer_sessions SET is_revoked = true WHERE id = $1)
	UPDATE {accounts}.sessions SET version = version + 1, state = state || '{"status": "SESSION_STATUS_REVOKED"}'
	WHERE id = $1`

// checkAccess waits until all servers respond, and checks that they do the work that is compared: they must refuse a
// forged token, a token without the role, and the first request after a revocation.
func (p *pipeline) checkAccess(ctx context.Context, tokens *tokenIssuer, path string) error {
	_, otherKey, _ := ed25519.GenerateKey(nil) // never fails
	forger := tokenIssuer{private: otherKey}
	for i, server := range queryServers {
		clerk := queryClients + i // is no client, so the session may end
		valid := tokens.header(clerk, clerkRole)
		if err := p.awaitResponse(ctx, request{process: server, path: path, header: valid}, http.StatusOK); err != nil {
			return err
		}

		expect := func(status int, what string, header http.Header) error {
			r := request{process: server, path: path, header: header}
			if _, err := p.call(ctx, r, status, io.Discard); err != nil {
				return fmt.Errorf("%s: %w", what, err)
			}

			return nil
		}
		if err := expect(http.StatusUnauthorized, "a forged token", forger.header(clerk, clerkRole)); err != nil {
			return err
		}

		if err := expect(http.StatusForbidden, "a token without the role", tokens.header(clerk)); err != nil {
			return err
		}

		if err := p.executeOnAccounts(ctx, revokeSessionSQL, clerkID(clerk)); err != nil {
			return err
		}

		if err := expect(http.StatusUnauthorized, "a revoked session", valid); err != nil {
			return err
		}
	}

	return nil
}
