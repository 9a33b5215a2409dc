package pages

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// profile is the logged-in user, as the API returns it.
type profile struct {
	ID, Email, Name string
	Roles           []string
	Tenant          string
	Language        string
	MFA             struct { // multi-factor authentication
		Required, TOTP    bool
		RecoveryCodesLeft int
	}
	RegisteredAt time.Time
	Session      struct {
		ID      string
		Methods []string
	}
}

// accountData is the data of the user's account page.
type accountData struct {
	Me       profile
	Sessions []struct {
		ID, Device                     string
		Current                        bool
		Methods                        []string
		StartedAt, LastSeenAt, Expires time.Time
	}
	secrets
	// IsActivating is true if the last code for the activation of the second factor was rejected.
	IsActivating bool
}

// account shows the user's profile and sessions.
func (c *call) account() error {
	data := &accountData{}
	sessions := struct{ Items any }{Items: &data.Sessions}
	err := c.concurrently(
		func(c *call) error { return c.get("/v1/me", &data.Me) },
		func(c *call) error { return c.get("/v1/auth/sessions", &sessions) },
	)
	if err != nil {
		return err
	}

	// After a mistyped code, the user can try another one.
	data.IsActivating = c.failure != nil && strings.HasPrefix(c.failure.Code, "totp_code_")
	wantsSecrets := data.IsActivating || c.r.URL.Query().Has("secrets")
	if found, ok := secretsCookie.get(c); ok && wantsSecrets && found.User == data.Me.ID {
		data.secrets = found
	}

	// The second factor may have been activated or removed since.
	if data.Me.MFA.TOTP {
		data.Enrolment = nil
	} else {
		data.RecoveryCodes = nil
	}

	return c.render("account", page{Title: "Your account", Active: "account", Data: data})
}

// changeAccount performs an action on the user's own account.
func (c *call) changeAccount() error {
	action := c.r.PathValue("action")
	switch action {
	case "delete":
		return c.deleteAccount()
	case "codes":
		return c.perform(replaceCodes, func() (string, error) { return c.applyAccountChange(action) })
	}

	address, err := c.applyAccountChange(action)
	if err != nil {
		return err
	}

	return c.redirect(address)
}

var replaceCodes = action{warning: "Another set of recovery codes makes the ones that you got then invalid."}

// applyAccountChange carries out an action, and returns the address of its result.
func (c *call) applyAccountChange(action string) (string, error) {
	shown := secrets{User: c.session.User}
	if err := c.requestAccountChange(action, &shown); err != nil {
		return "", err
	}

	if action == "name" {
		c.session.Name = strings.TrimSpace(c.r.PostForm.Get("name"))
		c.sessionChanged = true
	}

	if shown.Enrolment != nil || shown.RecoveryCodes != nil {
		secretsCookie.set(c, shown) // They are far smaller than the limit of a cookie.
		return Root + "/account?secrets=" + action, nil
	}

	return Root + "/account?done=" + action, nil
}

// requestAccountChange sends the request of an action, and stores the secrets of its response.
func (c *call) requestAccountChange(action string, shown *secrets) error {
	form := c.r.PostForm
	trimmed := func(name string) map[string]string { return map[string]string{name: strings.TrimSpace(form.Get(name))} }
	send := func(method, path string, in, out any) error {
		_, err := c.requestAsUser(method, path, in, out, c.once()...)
		return err
	}

	switch action {
	case "end":
		return send(http.MethodDelete, "/v1/auth/sessions/"+url.PathEscape(form.Get("session")), nil, nil)
	case "others":
		return send(http.MethodDelete, "/v1/auth/sessions", nil, nil)
	case "name":
		return send(http.MethodPost, "/v1/me/name", trimmed("name"), nil)
	case "address":
		return send(http.MethodPost, "/v1/me/email", trimmed("email"), nil)
	case "language":
		return send(http.MethodPost, "/v1/me/language", trimmed("language"), nil)
	case "password":
		passwords := map[string]string{"current": form.Get("current"), "new": form.Get("new")}
		err := send(http.MethodPost, "/v1/auth/password", passwords, nil)
		if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == "invalid_credentials" {
			p.Errors = []event.FieldError{{Field: "current", Message: "is not your password"}}
		}

		return err
	case "enrol":
		return send(http.MethodPost, "/v1/auth/mfa/totp", nil, &shown.Enrolment)
	case "activate":
		return send(http.MethodPost, "/v1/auth/mfa/totp/activate", trimmed("code"), shown)
	case "codes":
		return send(http.MethodPost, "/v1/auth/mfa/recovery-codes", nil, shown)
	case "remove":
		return send(http.MethodDelete, "/v1/auth/mfa/totp", nil, nil)
	}

	return notFound("This action does not exist.")
}

func (c *call) deleteAccount() error {
	if c.r.PostForm.Get("sure") == "" {
		return invalidField("sure", "Tick the box to confirm that you no longer need this account.")
	}

	reason := "gone"
	_, err := c.requestAsUser(http.MethodDelete, "/v1/me", nil, nil, c.once()...)
	if errors.Is(err, errSessionEnded) { // An earlier submission of this form would have ended the session, too.
		reason = "maybe-gone"
	} else if err != nil {
		return err
	}

	secretsCookie.delete(c)
	c.session, c.sessionChanged = nil, true
	return c.toLogin(reason)
}
