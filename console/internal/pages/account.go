package pages

import (
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"strings"
	"time"

	"rsc.io/qr"
)

// me is the logged-in user, as the API returns it.
type me struct {
	ID, Email, Name string
	Roles           []string
	Tenant          string
	MFA             struct {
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
	Me       me
	Sessions []struct {
		ID, Device                     string
		Current                        bool
		Methods                        []string
		StartedAt, LastSeenAt, Expires time.Time
	}
	Enrolment *enrolment
	// Activating is set while a code is needed to activate a key that was shown before.
	Activating    bool
	RecoveryCodes []string
	Problem       *problem
}

func (c *Console) account(p *call) error { return p.accountPage(&accountData{}) }

func (c *call) accountPage(d *accountData) error {
	var list struct{ Items any }
	list.Items = &d.Sessions
	err := c.together(func(c *call) error {
		return c.get("/v1/me", &d.Me)
	}, func(c *call) error { return c.get("/v1/auth/sessions", &list) })
	if err != nil {
		return err
	}

	status := 0
	if d.Problem != nil {
		status = min(d.Problem.Status, http.StatusInternalServerError)
	}

	return c.render("account", page{Title: "Your account", Active: "account", Status: status, Data: d})
}

// changeAccount performs an action on the user's own account.
func (c *Console) changeAccount(p *call) error {
	if err := p.r.ParseForm(); err != nil {
		return badRequest("The form could not be read.")
	}

	form := p.r.PostForm
	action := p.r.PathValue("action")
	d := &accountData{}
	var err error
	switch action {
	case "end":
		_, err = p.as(http.MethodDelete, "/v1/auth/sessions/"+url.PathEscape(form.Get("session")), nil, nil)
	case "others":
		_, err = p.as(http.MethodDelete, "/v1/auth/sessions", nil, nil)
	case "name":
		if _, err = p.as(http.MethodPost, "/v1/me/name", map[string]string{"name": form.Get("name")}, nil); err == nil {
			p.session.Name = strings.TrimSpace(form.Get("name"))
			p.changed = true
		}
	case "address":
		_, err = p.as(http.MethodPost, "/v1/me/email", map[string]string{
			"email": strings.TrimSpace(form.Get("email")),
		}, nil)
	case "delete":
		if form.Get("sure") == "" {
			return badRequest("Tick the box to confirm that you no longer need this account.")
		}

		if _, err = p.as(http.MethodDelete, "/v1/me", nil, nil); err == nil {
			p.session, p.changed = nil, true
			return p.toLogin("gone")
		}
	case "password":
		_, err = p.as(http.MethodPost, "/v1/auth/password", map[string]any{
			"current":          form.Get("current"),
			"new":              form.Get("new"),
			"endOtherSessions": form.Get("others") != "",
		}, nil)
	case "enrol":
		_, err = p.as(http.MethodPost, "/v1/auth/mfa/totp", nil, &d.Enrolment)
	case "activate":
		_, err = p.as(http.MethodPost, "/v1/auth/mfa/totp/activate", map[string]string{"code": form.Get("code")}, d)
	case "codes":
		_, err = p.as(http.MethodPost, "/v1/auth/mfa/recovery-codes", nil, d)
	case "remove":
		_, err = p.as(http.MethodDelete, "/v1/auth/mfa/totp", nil, nil)
	default:
		return notFound("This action does not exist.")
	}

	switch {
	case errors.As(err, &d.Problem) && d.Problem.Status < http.StatusInternalServerError:
		d.Activating = strings.HasPrefix(d.Problem.Code, "totp_code_") // the user can try another code
		return p.accountPage(d)
	case err != nil:
		return err
	case d.Enrolment != nil || d.RecoveryCodes != nil: // these are shown only once
		return p.accountPage(d)
	}

	return p.redirect(Root + "/account?done=" + action)
}

// enrolment is a second factor that has yet to be activated.
type enrolment struct{ URI, Secret string }

// Picture returns the QR code for authenticator apps. It is empty if the URI is too long for one.
func (e *enrolment) Picture() template.HTML {
	code, err := qr.Encode(e.URI, qr.M)
	if err != nil {
		return ""
	}

	const margin = 4 // scanners need it
	var path strings.Builder
	for y := range code.Size {
		for x := range code.Size {
			if code.Black(x, y) {
				fmt.Fprintf(&path, "M%d %dh1v1h-1z", x+margin, y+margin)
			}
		}
	}

	size := code.Size + 2*margin
	return template.HTML(fmt.Sprintf(`<svg class="qr" role="img" aria-label="QR code for an authenticator app" viewBox="0 0 %d %[1]d"><path fill="#fff" d="M0 0h%[1]dv%[1]dh-%[1]dz"/><path d="%s"/></svg>`,
		size, path.String())) //nolint:gosec // there are only numbers in it
}
