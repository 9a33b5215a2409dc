package pages

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

// providerLoginPath is the path prefix of logins with an OpenID Connect provider. The path of a provider's redirect URI
// is this prefix followed by the provider's name.
const providerLoginPath = Root + "/with/"

// loginCookie holds a pendingLogin. Unlike the session cookie, it uses SameSite=Lax, because the browser must send it
// when the provider redirects the user back to the console.
const loginCookie = "__Host-cqrsflow-login"

// pendingLogin is an unfinished login with a provider. State and Verifier bind the login to this browser.
type pendingLogin struct {
	Provider, State, Verifier, Next string
}

// providerLoginTimeout is how long a login with a provider may take.
const providerLoginTimeout = 10 * time.Minute

// provider returns the provider with the given name, or nil.
func (c *Console) provider(name string) *token.Provider {
	i := slices.IndexFunc(c.cfg.Providers, func(p *token.Provider) bool { return p.Name == name })
	if i < 0 {
		return nil
	}

	return c.cfg.Providers[i]
}

// oauthConfig returns the console's OAuth client configuration for a provider.
func (c *call) oauthConfig(ctx context.Context, provider *token.Provider) (*oauth2.Config, error) {
	metadata, err := provider.Metadata(ctx)
	if err != nil {
		return nil, err
	}

	out := &oauth2.Config{
		ClientID:    provider.Console.ClientID,
		Scopes:      provider.Console.Scopes,
		RedirectURL: c.origin() + providerLoginPath + provider.Name,
		Endpoint:    oauth2.Endpoint{AuthURL: metadata.AuthorizationURL, TokenURL: metadata.TokenURL},
	}
	if provider.Console.SecretFile != "" {
		text, err := textfile.ReadFile(provider.Console.SecretFile, bounded.MaxConfigFile)
		if err != nil {
			return nil, err
		}

		out.ClientSecret = strings.TrimSpace(string(text))
	} else {
		out.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	}

	return out, nil
}

// origin returns the origin of the console's pages. The cookies need https, except on localhost.
func (c *call) origin() string {
	u := url.URL{Scheme: "https", Host: c.r.Host}
	name := u.Hostname()
	isLocalhost := name == "localhost" || name == "127.0.0.1" || name == "::1"
	if c.r.TLS == nil && isLocalhost {
		u.Scheme = "http"
	}

	return u.String()
}

// loginWithProvider redirects the user to a provider, and handles the redirect back. It uses the authorization code
// flow with PKCE (RFC 7636).
func (c *call) loginWithProvider() error {
	provider := c.provider(c.r.PathValue("provider"))
	if provider == nil {
		return notFound("This login provider is not configured.")
	}

	ctx, cancel := c.providerContext(c.r.Context())
	defer cancel()
	client, err := c.oauthConfig(ctx, provider)
	if err != nil {
		return c.failLogin(provider, err)
	}

	if !c.r.URL.Query().Has("state") {
		return c.startProviderLogin(provider, client)
	}

	return c.finishProviderLogin(ctx, provider, client)
}

// startProviderLogin stores a pendingLogin in a cookie, and redirects the user to the provider.
func (c *call) startProviderLogin(provider *token.Provider, client *oauth2.Config) error {
	pending := pendingLogin{
		Provider: provider.Name,
		State:    rand.Text(),
		Verifier: oauth2.GenerateVerifier(),
		Next:     safeRedirectTarget(c.r.URL.Query().Get("next")),
	}
	plain, _ := json.Marshal(pending) // strings always encode
	c.setLoginCookie(c.keys.Seal(plain), int(providerLoginTimeout/time.Second))

	// Auth0 issues tokens for an API only if the API's audience is requested. Other providers ignore the parameter.
	audience := oauth2.SetAuthURLParam("audience", provider.Audience)
	challenge := oauth2.S256ChallengeOption(pending.Verifier)
	return c.redirect(client.AuthCodeURL(pending.State, challenge, audience))
}

// finishProviderLogin handles the redirect from the provider. It verifies that this browser started the login,
// exchanges the authorization code for tokens, and starts the session.
func (c *call) finishProviderLogin(ctx context.Context, provider *token.Provider, client *oauth2.Config) error {
	query := c.r.URL.Query()
	var pending pendingLogin
	if cookie, err := c.r.Cookie(loginCookie); err == nil {
		if plain, ok := c.keys.Open(cookie.Value); ok {
			_ = json.Unmarshal(plain, &pending)
		}
	}

	c.setLoginCookie("", deleteCookie)
	if pending.State == "" || pending.State != query.Get("state") || pending.Provider != provider.Name {
		return c.toLogin("late")
	}

	if code := query.Get("error"); code != "" {
		return c.failLogin(provider, fmt.Errorf("%.100q: %.300q", code, query.Get("error_description")))
	}

	issued, err := client.Exchange(ctx, query.Get("code"), oauth2.VerifierOption(pending.Verifier))
	if err != nil {
		return c.failLogin(provider, err)
	}

	c.session = &session{Provider: provider.Name, Name: displayName(issued)}
	if err := c.setTokens(c.tokensOf(issued)); err != nil {
		c.session, c.sessionChanged = nil, true
		return c.failLogin(provider, err)
	}

	// Browsers send the session cookie only if a navigation starts on the console's pages. A redirect would still count
	// as a navigation from the provider's site, so a page is rendered first.
	params := url.Values{"why": {"cookie"}, "next": {pending.Next}}
	c.w.Header().Set("Refresh", "0; url="+Root+"/login?"+params.Encode())
	return c.render("entered", page{Title: "Logged in", Data: loginData{Next: pending.Next}})
}

// providerContext returns a context for requests to a provider. It has a timeout, and an HTTP client that does not
// follow redirects.
func (c *Console) providerContext(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx = context.WithValue(ctx, oauth2.HTTPClient, c.providerClient)
	return context.WithTimeout(ctx, c.cfg.Timeout)
}

func (c *call) setLoginCookie(value string, maxAgeSeconds int) {
	cookie := newCookie(loginCookie, value, maxAgeSeconds)
	cookie.SameSite = http.SameSiteLaxMode
	http.SetCookie(c.w, cookie)
}

// failLogin logs why a login with a provider has failed, and redirects to the login page. That page shows the reason
// only if the tokens are too large, because that affects only some users.
func (c *call) failLogin(p *token.Provider, err error) error {
	c.cfg.Logger.Warn("a login with a provider has failed", "provider", p.Name, "error", err)
	if errors.Is(err, errTokensTooLarge) {
		return c.toLogin("large")
	}

	return c.toLogin("refused")
}

// tokensOf converts a provider's tokens into the form that the API uses.
func (c *Console) tokensOf(t *oauth2.Token) *tokens {
	out := &tokens{AccessToken: t.AccessToken, RefreshToken: t.RefreshToken, ExpiresIn: int(t.ExpiresIn)}
	if out.ExpiresIn == 0 { // the expiry is optional, and a rejected token is refreshed anyway
		out.ExpiresIn = int(time.Hour / time.Second)
	}

	return out
}

// displayName returns the user's name from the ID token. The name is only displayed, so the signature is not verified.
// Permissions depend only on the access token.
func displayName(t *oauth2.Token) string {
	raw, _ := t.Extra("id_token").(string)
	parts := strings.Split(raw, ".")
	if len(parts) != 3 { // a JWT consists of a header, the claims and a signature
		return ""
	}

	var claims struct {
		Name string `json:"name"`
		User string `json:"preferred_username"`
	}
	plain, _ := base64.RawURLEncoding.DecodeString(parts[1])
	_ = json.Unmarshal(plain, &claims)
	return cmp.Or(claims.Name, claims.User)
}

// refreshAtProvider gets new tokens from the session's provider.
func (c *call) refreshAtProvider() error {
	p := c.provider(c.session.Provider)
	if p == nil || c.session.Refresh == "" {
		return errSessionEnded
	}

	t, err := c.renewals.get(c.session.Refresh, func() (*tokens, error) { return c.renew(p, c.session.Refresh) })
	if err != nil {
		return err
	}

	return c.setTokens(t)
}

// renew exchanges a refresh token for new tokens. It returns errSessionEnded if the provider rejects the token.
func (c *call) renew(provider *token.Provider, refreshToken string) (*tokens, error) {
	ctx, cancel := c.providerContext(context.WithoutCancel(c.r.Context())) // other requests may wait for this renewal
	defer cancel()
	client, err := c.oauthConfig(ctx, provider)
	if err != nil {
		return nil, c.unavailable(c.r, err)
	}

	issued, err := client.TokenSource(ctx, &oauth2.Token{RefreshToken: refreshToken}).Token()
	var rejection *oauth2.RetrieveError
	switch {
	case errors.As(err, &rejection) && rejection.Response.StatusCode < http.StatusInternalServerError:
		c.cfg.Logger.Info("a provider has ended a session", "provider", provider.Name, "error", rejection.ErrorCode)
		return nil, errSessionEnded
	case err != nil:
		return nil, c.unavailable(c.r, err)
	}

	return c.tokensOf(issued), nil
}

// revoke revokes the session's refresh token at its provider. Otherwise, a copy of the cookie would outlive the logout.
// If the provider does not support revocation, revoke does nothing.
func (c *call) revoke() error {
	provider := c.provider(c.session.Provider)
	if provider == nil || c.session.Refresh == "" {
		return nil
	}

	ctx, cancel := c.providerContext(c.r.Context())
	defer cancel()
	client, err := c.oauthConfig(ctx, provider)
	if err != nil {
		return err
	}

	metadata, err := provider.Metadata(ctx)
	if err != nil || metadata.RevocationURL == "" {
		return err
	}

	form := url.Values{"token": {c.session.Refresh}, "token_type_hint": {"refresh_token"}}
	if client.ClientSecret == "" {
		form.Set("client_id", client.ClientID)
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, metadata.RevocationURL,
		strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}

	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if client.ClientSecret != "" {
		req.SetBasicAuth(url.QueryEscape(client.ClientID), url.QueryEscape(client.ClientSecret))
	}

	resp, err := ctx.Value(oauth2.HTTPClient).(*http.Client).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s responded with %s", metadata.RevocationURL, resp.Status)
	}

	return nil
}

// providerLogoutURL returns the URL that also ends the user's session at the provider, or "" if there is no such URL.
func (c *call) providerLogoutURL(name string) string {
	provider := c.provider(name)
	if provider == nil {
		return ""
	}

	metadata, err := provider.Metadata(c.r.Context())
	if err != nil || metadata.LogoutURL == "" {
		return ""
	}

	return metadata.LogoutURL + "?" + url.Values{"client_id": {provider.Console.ClientID}}.Encode()
}
