package pages

import (
	"errors"
	"net/http"
	"net/url"
	"path"
	"strings"
)

// loginData is the data of the login pages, and of the targets of links in emails.
type loginData struct {
	// Next is the page to open after the login. Why is a text from loginMessages, or empty.
	Email, Name, Next, Why string
	// Token is the token from a link in an email.
	Token   string
	Problem *problem
	// LogoutURL is where the user can also log out of the provider that they had logged in with.
	LogoutURL string
}

// loginMessages explain why a user was redirected to the login page. The key is the URL parameter "why".
var loginMessages = map[string]string{
	"ended":   "Your session has ended. Log in again.",
	"out":     "You have logged out.",
	"lost":    "You have logged out here, but the API did not respond. Log in to end the session on your account page.",
	"kept":    "You have logged out here, but your provider has not ended the session. Log out there, too.",
	"late":    "The login took too long, or was started in another browser. Try again.",
	"refused": "The login has failed. The reason is in the console's log.",
	"gone":    "Your account has been deleted.",
	"large": "Your provider's token is too large, probably because you are in many groups. Ask its administrator " +
		"to include fewer groups in the token.",
	"cookie": "Your browser has not stored the session cookie. Use https or http://localhost; Safari always " +
		"needs https.",
}

func (c *call) loginPage() error {
	q := c.r.URL.Query()
	if c.session != nil && c.session.Access != "" {
		return c.redirect(safeRedirectTarget(q.Get("next")))
	}

	return c.render("login", page{
		Title: "Log in",
		Data: loginData{
			Next:      q.Get("next"),
			Why:       loginMessages[q.Get("why")],
			LogoutURL: c.providerLogoutURL(q.Get("from")),
		},
	})
}

func (c *call) login() error {
	data := loginData{Email: strings.TrimSpace(c.r.PostFormValue("email")), Next: c.r.PostFormValue("next")}
	var issued tokens
	_, err := c.request(http.MethodPost, "/v1/auth/login", map[string]string{
		"email":    data.Email,
		"password": c.r.PostFormValue("password"),
	}, &issued)
	if err != nil {
		return c.renderFormError("login", "Log in", data, err)
	}

	if issued.MFARequired {
		c.session = &session{Challenge: issued.Challenge}
		c.sessionChanged = true
		return c.redirect(Root + "/login/code?" + url.Values{"next": {data.Next}}.Encode())
	}

	return c.startSession(&issued, data.Next)
}

// startSession starts a session and redirects the user to the URL in next, by way of the login page. If the browser has
// stored the cookie, the login page redirects again at once. Otherwise, it shows a message about the cookie.
func (c *call) startSession(t *tokens, next string) error {
	c.session = nil
	if err := c.setTokens(t); err != nil {
		return err
	}

	return c.redirect(Root + "/login?" + url.Values{"next": {safeRedirectTarget(next)}, "why": {"cookie"}}.Encode())
}

// renderFormError shows a form again, with the problem in err. If the user cannot correct the problem, it returns err
// instead.
func (c *call) renderFormError(view, title string, d loginData, err error) error {
	if !errors.As(err, &d.Problem) || d.Problem.Status >= http.StatusInternalServerError {
		return err
	}

	return c.render(view, page{Title: title, Status: d.Problem.Status, Data: d})
}

// codePage shows the form for the code of the second factor.
func (c *call) codePage() error {
	if c.session == nil || c.session.Challenge == "" {
		return c.toLogin("cookie")
	}

	return c.render("code", page{Title: "Second factor", Data: loginData{Next: c.r.URL.Query().Get("next")}})
}

// submitCode completes a login with the code of the second factor.
func (c *call) submitCode() error {
	if c.session == nil || c.session.Challenge == "" {
		return c.toLogin("")
	}

	data := loginData{Next: c.r.PostFormValue("next")}
	var issued tokens
	_, err := c.request(http.MethodPost, "/v1/auth/mfa", map[string]string{
		"challenge": c.session.Challenge,
		"code":      c.r.PostFormValue("code"),
	}, &issued)
	if errors.As(err, &data.Problem) && data.Problem.Code == "challenge_invalid" {
		c.session, c.sessionChanged = nil, true
		return c.toLogin("ended")
	}

	if err != nil {
		return c.renderFormError("code", "Second factor", data, err)
	}

	return c.startSession(&issued, data.Next)
}

// logout ends the session at the API or at its provider, and always deletes the cookie.
func (c *call) logout() error {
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

	if c.session != nil && c.session.Access != "" {
		_, err := c.requestAsUser(http.MethodPost, "/v1/auth/logout", nil, nil)
		if err != nil && !errors.Is(err, errSessionEnded) {
			reason = "lost"
		}
	}

	c.session, c.sessionChanged = nil, true
	return c.toLogin(reason)
}

// safeRedirectTarget returns the given URL if it is a page of the console, and otherwise the URL of the overview. This
// prevents redirects to other sites. Backslashes are rejected because browsers treat them as slashes.
func safeRedirectTarget(next string) string {
	u, err := url.Parse(next)
	if err != nil || u.IsAbs() || u.Host != "" || !strings.HasPrefix(path.Clean(u.Path), Root+"/") ||
		strings.Contains(next, `\`) {
		return Root + "/"
	}

	return u.String()
}
