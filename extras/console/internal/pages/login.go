package pages

import (
	"errors"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// loginData is the data of the login pages.
type loginData struct {
	// Next is the page to open after the login. Why is a text from loginMessages, or empty.
	Next, Why string
	// LogoutURL is where the user can also log out of the provider that they had logged in with.
	LogoutURL string
	// HasCustomLogin is true if the application identifies users itself.
	HasCustomLogin bool
}

// loginMessages explain why a user was redirected to the login page. The key is the URL parameter "why".
var loginMessages = map[string]string{
	"ended":   "Your session has ended. Log in again.",
	"unsent":  "Your session has ended, so the form was not sent. Log in to return to it.",
	"again":   "Log in again to return to your form.",
	"out":     "You have logged out.",
	"lost":    "You have logged out here, but the API did not respond. Log in to end the session on your account page.",
	"kept":    "You have logged out here, but your provider has not ended the session. Log out there, too.",
	"late":    "The login took too long, or was started in another browser. Try again.",
	"refused": "The login has failed. The reason is in the console's log.",
	"gone":    "Your account has been deleted.",
	"maybe-gone": "Your session has ended. If you have pressed the button twice, your account has been deleted. " +
		"Otherwise, log in to delete it.",
	"large": "Your provider's token is too large, probably because you are in many groups. Ask its administrator " +
		"to include fewer groups in the token.",
	"cookie": "Your browser has not stored the session cookie. Use https or http://localhost; Safari always " +
		"needs https.",
}

func (c *call) loginPage() error {
	if c.isLoggedIn() {
		return c.redirect(safeRedirectTarget(c.r.FormValue("next")))
	}

	return c.loginForm()
}

func (c *call) loginForm() error {
	return c.render("login", page{
		Title:    "Log in",
		IsPublic: true,
		Data: loginData{
			Next:      c.r.FormValue("next"),
			Why:       loginMessages[c.r.FormValue("why")],
			LogoutURL: c.providerLogoutURL(c.r.FormValue("from")),

			HasCustomLogin: c.cfg.Login != nil,
		},
	})
}

func (c *call) login() error {
	var issued tokens
	_, err := c.request(http.MethodPost, "/v1/auth/login", map[string]string{
		"email":    strings.TrimSpace(c.r.PostFormValue("email")),
		"password": c.r.PostFormValue("password"),
	}, &issued, c.once()...)
	if err != nil {
		return err
	}

	if issued.MFARequired {
		c.session = &session{Challenge: issued.Challenge}
		c.sessionChanged = true
		return c.redirect(Root + "/login/code?" + url.Values{"next": {c.r.FormValue("next")}}.Encode())
	}

	return c.startSession(&issued)
}

// startSession starts a session and redirects the user to the form's "next" page, by way of the login page. If the
// browser has stored the cookie, the login page redirects again at once. Otherwise, it shows a message about the
// cookie.
func (c *call) startSession(t *tokens) error {
	c.session = nil
	err := c.setTokens(t)
	if errors.Is(err, errSessionEnded) { // The form was repeated after a logout.
		return c.restartLogin("ended")
	}
	if err != nil {
		return err
	}

	return c.continueAtLogin("cookie")
}

// continueAtLogin redirects to the login page, and keeps the form's "next" page. reason is a key of loginMessages.
func (c *call) continueAtLogin(reason string) error {
	query := url.Values{"next": {safeRedirectTarget(c.r.FormValue("next"))}, "why": {reason}}
	return c.redirect(Root + "/login?" + query.Encode())
}

// restartLogin is like continueAtLogin, but deletes the session first.
func (c *call) restartLogin(reason string) error {
	c.session, c.sessionChanged = nil, true
	return c.continueAtLogin(reason)
}

// codePage shows the form for the code of the second factor.
func (c *call) codePage() error {
	if c.session == nil || c.session.Challenge == "" {
		return c.continueAtLogin("cookie")
	}

	data := loginData{Next: c.r.FormValue("next")}
	return c.render("code", page{Title: "Second factor", IsPublic: true, Data: data})
}

// submitCode completes a login with the code of the second factor.
func (c *call) submitCode() error {
	if c.session == nil || c.session.Challenge == "" { // If this login is already complete, the login page continues.
		return c.continueAtLogin("late")
	}

	var issued tokens
	_, err := c.request(http.MethodPost, "/v1/auth/mfa", map[string]string{
		"challenge": c.session.Challenge,
		"code":      c.r.PostFormValue("code"),
	}, &issued, c.once()...)
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == "challenge_invalid" {
		return c.restartLogin("late")
	}
	if err != nil {
		return err
	}

	return c.startSession(&issued)
}

// logout ends the session at the API or at its provider, and always deletes the cookie. A form with a "next" page logs
// out only to log in again, so its draft is kept.
func (c *call) logout() error {
	isTemporary := c.r.PostFormValue("next") != ""
	if !isTemporary {
		draftCookie.delete(c)
	}

	secretsCookie.delete(c)
	reason := "out"
	if c.session != nil && c.session.Provider != "" {
		from := c.session.Provider
		if err := c.revoke(); err != nil {
			c.cfg.Logger.Warn("cannot revoke the session at the provider", "provider", from, "error", err)
			reason = "kept"
		}

		c.session, c.sessionChanged = nil, true
		return c.redirect(Root + "/login?" + url.Values{"why": {reason}, "from": {from}}.Encode())
	}

	if c.isLoggedIn() {
		_, err := c.requestAsUser(http.MethodPost, "/v1/auth/logout", nil, nil)
		if err != nil && !errors.Is(err, errSessionEnded) {
			reason = "lost"
		}
	}

	if isTemporary {
		return c.restartLogin("again")
	}

	c.session, c.sessionChanged = nil, true
	return c.toLogin(reason)
}

// safeRedirectTarget returns the given URL if it is a page of the console, and otherwise the URL of the overview. This
// prevents redirects to other sites. Backslashes are rejected because browsers treat them as slashes.
func safeRedirectTarget(next string) string {
	u, err := url.Parse(next)
	if err != nil || u.IsAbs() || u.Host != "" || strings.Contains(next, `\`) {
		return Root + "/"
	}

	if page := path.Clean(u.Path); !strings.HasPrefix(page, Root+"/") && page != Links+"/email" {
		return Root + "/"
	}

	return u.String()
}
