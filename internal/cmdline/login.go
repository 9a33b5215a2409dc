package cmdline

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

const (
	// refreshMargin is how long an access token must remain valid to be used.
	refreshMargin = 30 * time.Second
	loginHint     = "run `cqrsflow login` again, or `cqrsflow logout` to use the operator's token"
)

// Login is the file with a user's tokens for one server. Its name follows from the URL of that server, so the tokens
// are never sent to another server. Only its owner can read it.
type Login struct {
	server, path string
}

// Tokens is the response to a login or a refresh.
type Tokens struct {
	AccessToken  string `json:"accessToken"`
	RefreshToken string `json:"refreshToken"`
	// ExpiresIn is the lifetime of the access token, in seconds.
	ExpiresIn int `json:"expiresIn"`
}

// storedTokens is the content of the file.
type storedTokens struct {
	Tokens
	IssuedAt time.Time `json:"issuedAt"`
}

// LoginFor returns the login for a server, which need not exist. It is below $XDG_CONFIG_HOME or ~/.config.
func LoginFor(env *Env, server string) (*Login, error) {
	variables := map[string]string{}
	for _, entry := range env.Environ {
		name, value, _ := strings.Cut(entry, "=")
		variables[name] = value
	}

	dir := cmp.Or(variables["XDG_CONFIG_HOME"], filepath.Join(variables["HOME"], ".config"))
	if !filepath.IsAbs(dir) {
		return nil, errors.New("there is no directory for the login; set HOME or XDG_CONFIG_HOME to an absolute path")
	}

	server = strings.TrimRight(server, "/")
	name := fmt.Sprintf("%x.json", sha256.Sum256([]byte(server)))
	return &Login{server: server, path: filepath.Join(dir, "cqrsflow", "logins", name)}, nil
}

// Exists reports whether the user has logged in. The session may have ended since.
func (l *Login) Exists() bool {
	_, err := os.Stat(l.path)
	return err == nil
}

// Anonymous returns a client for the server that sends no token.
func (l *Login) Anonymous() Client { return Client{Base: l.server, setting: "server"} }

// Save replaces the file atomically, because other subcommands may be reading it.
func (l *Login) Save(tokens Tokens) error {
	dir := filepath.Dir(l.path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}

	return safefile.Replace(l.path, "new-*", func(file *os.File) error {
		return json.NewEncoder(file).Encode(storedTokens{Tokens: tokens, IssuedAt: time.Now()})
	})
}

// End ends the session at the server. It deletes the file even if that fails.
func (l *Login) End(ctx context.Context) error {
	client := l.Anonymous()
	client.login = l
	endErr := client.Call(ctx, http.MethodPost, "/v1/auth/logout", nil, nil, nil)
	if err := os.Remove(l.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	problem, isProblem := errors.AsType[*Refusal](endErr)
	if endErr == nil || (isProblem && problem.Status == http.StatusUnauthorized) {
		return nil
	}

	return fmt.Errorf("the tokens are deleted, but the server has not ended their session: %w", endErr)
}

// accessToken returns a valid token, and refreshes it if necessary.
func (l *Login) accessToken(ctx context.Context) (string, error) {
	var stored storedTokens
	content, err := os.ReadFile(l.path)
	if err == nil {
		err = json.Unmarshal(content, &stored)
	}
	if err != nil {
		return "", fmt.Errorf("read the login: %w; %s", err, loginHint)
	}

	if time.Since(stored.IssuedAt)+refreshMargin < time.Duration(stored.ExpiresIn)*time.Second {
		return stored.AccessToken, nil
	}

	// If the response is lost, the next subcommand presents the same token, which the server accepts as a retry.
	var issued Tokens
	request := map[string]string{"refreshToken": stored.RefreshToken}
	if err := l.Anonymous().Post(ctx, "/v1/auth/refresh", request, &issued); err != nil {
		return "", fmt.Errorf("renew the login: %w; %s", err, loginHint)
	}

	return issued.AccessToken, l.Save(issued)
}
