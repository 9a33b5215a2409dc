package pages

import (
	"errors"
	"net/http"
	"net/url"
	"path"
	"strings"
)

// loginData is the data of the login's pages, and of those that links in mails lead to.
type loginData struct {
	Email, Name, Next, Why string
	// Token is the token from a link in a mail.
	Token   string
	Problem *problem
	// LogoutURL is where the user can also log out of the provider that they had logged in with.
	LogoutURL string
}

// reasons are the messages on the login page for users who were sent there, by the reason in its address.
var reasons = map[string]string{
	"ended":   "Your session has ended. Log in again.",
	"out":     "You have logged out.",
	"lost":    "You have logged out here, but the API did not answer. The session itself ends within an hour.",
	"late":    "The login took too long, or was begun in another browser. Try again.",
	"refused": "The login has failed. The log of the console says why.",
	"gone":    "Your account has been deleted.",
	"cookie": "Your browser has not stored the session cookie. Use https or http://localhost; Safari always " +
		"needs https.",
}

func (c *Console) loginPage(p *call) error {
	q := p.r.URL.Query()
	if p.session != nil && p.session.Access != "" {
		return p.redirect(within(q.Get("next")))
	}

	return p.render("login", page{
		Title: "Log in",
		Data:  loginData{Next: q.Get("next"), Why: reasons[q.Get("why")], LogoutURL: p.logoutAt(q.Get("from"))},
	})
}

func (c *Console) login(p *call) error {
	d := loginData{Email: strings.TrimSpace(p.r.PostFormValue("email")), Next: p.r.PostFormValue("next")}
	var t tokens
	_, err := p.ask(http.MethodPost, "/v1/auth/login", map[string]string{
		"email":    d.Email,
		"password": p.r.PostFormValue("password"),
	}, &t)
	if err != nil {
		return p.again("login", "Log in", d, err)
	}

	if t.MFARequired {
		p.session = &session{Challenge: t.Challenge}
		p.changed = true
		return p.redirect(Root + "/login/code?" + url.Values{"next": {d.Next}}.Encode())
	}

	return p.enter(&t, d.Next)
}

// enter starts a session and sends the user to next. The login page in between notices if the browser has not kept the
// cookie.
func (c *call) enter(t *tokens, next string) error {
	c.session = nil
	if err := c.begin(t); err != nil {
		return err
	}

	return c.redirect(Root + "/login?" + url.Values{"next": {within(next)}, "why": {"cookie"}}.Encode())
}

// again shows a form once more, with what is wrong. It returns errors that the user cannot correct.
func (c *call) again(view, title string, d loginData, err error) error {
	if !errors.As(err, &d.Problem) || d.Problem.Status >= http.StatusInternalServerError {
		return err
	}

	return c.render(view, page{Title: title, Status: d.Problem.Status, Data: d})
}

func (c *Console) codePage(p *call) error {
	if p.session == nil || p.session.Challenge == "" {
		return p.toLogin("cookie")
	}

	return p.render("code", page{Title: "Second factor", Data: loginData{Next: p.r.URL.Query().Get("next")}})
}

func (c *Console) code(p *call) error {
	if p.session == nil || p.session.Challenge == "" {
		return p.toLogin("")
	}

	d := loginData{Next: p.r.PostFormValue("next")}
	var t tokens
	_, err := p.ask(http.MethodPost, "/v1/auth/mfa", map[string]string{
		"challenge": p.session.Challenge,
		"code":      p.r.PostFormValue("code"),
	}, &t)
	if errors.As(err, &d.Problem) && d.Problem.Code == "challenge_invalid" {
		p.session, p.changed = nil, true
		return p.toLogin("ended")
	}

	if err != nil {
		return p.again("code", "Second factor", d, err)
	}

	return p.enter(&t, d.Next)
}

// logout ends the session at the API or at its provider, and always deletes the cookie.
func (c *Console) logout(p *call) error {
	why := "out"
	if p.session != nil && p.session.Provider != "" {
		from := p.session.Provider
		if err := p.revoke(); err != nil {
			c.cfg.Logger.Warn("a provider has not ended a session", "provider", from, "error", err)
		}

		p.session, p.changed = nil, true
		return p.redirect(Root + "/login?" + url.Values{"why": {why}, "from": {from}}.Encode())
	}

	if p.session != nil && p.session.Access != "" {
		if _, err := p.as(http.MethodPost, "/v1/auth/logout", nil, nil); err != nil &&
			!errors.Is(err, errSessionEnded) {
			why = "lost"
		}
	}

	p.session, p.changed = nil, true
	return p.toLogin(why)
}

// within returns next if it is one of the console's own pages, or else the overview.
func within(next string) string {
	u, err := url.Parse(next)
	if err != nil || u.IsAbs() || u.Host != "" || !strings.HasPrefix(path.Clean(u.Path), Root+"/") ||
		strings.Contains(next, `\`) {
		return Root + "/"
	}

	return u.String()
}
