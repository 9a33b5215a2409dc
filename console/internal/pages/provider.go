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
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/cqrsflow/cqrsflow/internal/security/token"
)

// with is the path of logins with a provider. Its name follows, and the result is the redirect URI.
const with = Root + "/with/"

// loginCookie holds a login with a provider that has begun. Unlike the session, it must arrive with a link from the
// provider's site.
const loginCookie = "__Host-cqrsflow-login"

// begunLogin is a login with a provider that has begun. State and Verifier connect its end to this browser.
type begunLogin struct {
	Provider, State, Verifier, Next string
}

// loginFor is how long a login with a provider may take.
const loginFor = 10 * time.Minute

func (c *Console) provider(name string) *token.Provider {
	i := slices.IndexFunc(c.cfg.Providers, func(p *token.Provider) bool { return p.Name == name })
	if i < 0 {
		return nil
	}

	return c.cfg.Providers[i]
}

// asClient returns the console as a client of a provider.
func (c *call) asClient(ctx context.Context, p *token.Provider) (*oauth2.Config, error) {
	about, err := p.Metadata(ctx)
	if err != nil {
		return nil, err
	}

	out := &oauth2.Config{
		ClientID:    p.Console.ClientID,
		Scopes:      p.Console.Scopes,
		RedirectURL: c.origin() + with + p.Name,
		Endpoint:    oauth2.Endpoint{AuthURL: about.AuthorizationURL, TokenURL: about.TokenURL},
	}
	if p.Console.SecretFile != "" {
		text, err := os.ReadFile(p.Console.SecretFile)
		if err != nil {
			return nil, err
		}

		out.ClientSecret = strings.TrimSpace(string(text))
	} else {
		out.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	}

	return out, nil
}

// origin returns the origin of the console's pages. Its cookies need https, except on the same host.
func (c *call) origin() string {
	u := url.URL{Scheme: "https", Host: c.r.Host}
	if name := u.Hostname(); c.r.TLS == nil && (name == "localhost" || name == "127.0.0.1" || name == "::1") {
		u.Scheme = "http"
	}

	return u.String()
}

// loginWith sends the user to a provider, and receives them when they return: by authorization code with PKCE (RFC
// 7636).
func (c *Console) loginWith(p *call) error {
	provider := c.provider(p.r.PathValue("provider"))
	if provider == nil {
		return notFound("Nobody logs in with this provider here.")
	}

	ctx, cancel := c.patiently(p.r.Context())
	defer cancel()
	client, err := p.asClient(ctx, provider)
	if err != nil {
		return p.refused(provider, err)
	}

	q := p.r.URL.Query()
	if !q.Has("state") {
		begun := begunLogin{provider.Name, rand.Text(), oauth2.GenerateVerifier(), within(q.Get("next"))}
		plain, _ := json.Marshal(begun) // texts always encode
		p.setLogin(c.keys.Seal(plain), int(loginFor/time.Second))
		// Auth0 gives out tokens for an API only if its audience is requested. Others ignore this.
		return p.redirect(client.AuthCodeURL(begun.State, oauth2.S256ChallengeOption(begun.Verifier),
			oauth2.SetAuthURLParam("audience", provider.Audience)))
	}

	var begun begunLogin
	if cookie, err := p.r.Cookie(loginCookie); err == nil {
		if plain, ok := c.keys.Open(cookie.Value); ok {
			_ = json.Unmarshal(plain, &begun)
		}
	}

	p.setLogin("", -1)
	if begun.State == "" || begun.State != q.Get("state") || begun.Provider != provider.Name {
		return p.toLogin("late")
	}

	if code := q.Get("error"); code != "" {
		return p.refused(provider, fmt.Errorf("%.100q: %.300q", code, q.Get("error_description")))
	}

	t, err := client.Exchange(ctx, q.Get("code"), oauth2.VerifierOption(begun.Verifier))
	if err != nil {
		return p.refused(provider, err)
	}

	p.session = &session{Provider: provider.Name, Name: nameIn(t)}
	if err := p.begin(c.tokensOf(t)); err != nil {
		p.session, p.changed = nil, true
		return p.refused(provider, err)
	}

	// Browsers send the session's cookie only with links from the console's own pages, and a redirect would still count
	// as the provider's.
	p.w.Header().Set("Refresh", "0; url="+Root+"/login?"+url.Values{"why": {"cookie"}, "next": {begun.Next}}.Encode())
	return p.render("entered", page{Title: "Logged in", Data: loginData{Next: begun.Next}})
}

// patiently limits the time for a provider's answers.
func (c *Console) patiently(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx = context.WithValue(ctx, oauth2.HTTPClient, &http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	})
	return context.WithTimeout(ctx, c.cfg.Timeout)
}

func (c *call) setLogin(value string, age int) {
	http.SetCookie(c.w, &http.Cookie{
		Name:     loginCookie,
		Value:    value,
		Path:     "/",
		MaxAge:   age,
		Secure:   true,
		HttpOnly: true,
		SameSite: http.SameSiteLaxMode,
	})
}

// refused logs why a login with a provider has failed, and returns to the login page, which only says that it has.
func (c *call) refused(p *token.Provider, err error) error {
	c.cfg.Logger.Warn("a login with a provider has failed", "provider", p.Name, "error", err)
	return c.toLogin("refused")
}

func (c *Console) tokensOf(t *oauth2.Token) *tokens {
	out := &tokens{AccessToken: t.AccessToken, RefreshToken: t.RefreshToken, ExpiresIn: int(t.ExpiresIn)}
	if out.ExpiresIn == 0 { // it need not say, and a refused token is replaced
		out.ExpiresIn = int(time.Hour / time.Second)
	}

	return out
}

// nameIn returns the user's name from the ID token. It is only shown, so the signature does not matter. What the user
// may do is up to the access token.
func nameIn(t *oauth2.Token) string {
	raw, _ := t.Extra("id_token").(string)
	parts := strings.Split(raw, ".")
	if len(parts) != 3 {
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

// refreshWith gets new tokens from the session's provider.
func (c *call) refreshWith() error {
	p := c.provider(c.session.Provider)
	if p == nil || c.session.Refresh == "" {
		return errSessionEnded
	}

	t, err := c.renewals.get(c.session.Refresh, func() (*tokens, error) { return c.renew(p, c.session.Refresh) })
	if err != nil {
		return err
	}

	return c.begin(t)
}

func (c *call) renew(p *token.Provider, refresh string) (*tokens, error) {
	ctx, cancel := c.patiently(context.WithoutCancel(c.r.Context())) // others may wait for it
	defer cancel()
	client, err := c.asClient(ctx, p)
	if err != nil {
		return nil, c.unanswered(c.r, err)
	}

	t, err := client.TokenSource(ctx, &oauth2.Token{RefreshToken: refresh}).Token()
	var refused *oauth2.RetrieveError
	switch {
	case errors.As(err, &refused) && refused.Response.StatusCode < http.StatusInternalServerError:
		c.cfg.Logger.Info("a provider has ended a session", "provider", p.Name, "error", refused.ErrorCode)
		return nil, errSessionEnded
	case err != nil:
		return nil, c.unanswered(c.r, err)
	}

	return c.tokensOf(t), nil
}

// revoke ends the session's refresh token at its provider. Otherwise, a copy of the cookie would outlive the logout.
// Some providers do not support it.
func (c *call) revoke() error {
	p := c.provider(c.session.Provider)
	if p == nil || c.session.Refresh == "" {
		return nil
	}

	ctx, cancel := c.patiently(c.r.Context())
	defer cancel()
	client, err := c.asClient(ctx, p)
	if err != nil {
		return err
	}

	about, err := p.Metadata(ctx)
	if err != nil || about.RevocationURL == "" {
		return err
	}

	form := url.Values{"token": {c.session.Refresh}, "token_type_hint": {"refresh_token"}}
	if client.ClientSecret == "" {
		form.Set("client_id", client.ClientID)
	}

	r, err := http.NewRequestWithContext(ctx, http.MethodPost, about.RevocationURL, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}

	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if client.ClientSecret != "" {
		r.SetBasicAuth(url.QueryEscape(client.ClientID), url.QueryEscape(client.ClientSecret))
	}

	resp, err := ctx.Value(oauth2.HTTPClient).(*http.Client).Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the answer of %s is %s", about.RevocationURL, resp.Status)
	}

	return nil
}

// logoutAt returns the page of a provider where its own session ends, too; empty if there is none.
func (c *call) logoutAt(name string) string {
	p := c.provider(name)
	if p == nil {
		return ""
	}

	about, err := p.Metadata(c.r.Context())
	if err != nil || about.LogoutURL == "" {
		return ""
	}

	return about.LogoutURL + "?" + url.Values{"client_id": {p.Console.ClientID}}.Encode()
}
