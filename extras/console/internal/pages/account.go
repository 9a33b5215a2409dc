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
	// Enrolment is set only on the page that shows the secret key of a new second factor.
	Enrolment *enrolment
	// Activating is true if the page must show the form for the activation code again, because the last code was
	// rejected.
	Activating    bool
	RecoveryCodes []string
	Problem       *problem
}

func (c *call) account() error { return c.accountPage(&accountData{}) }

// accountPage loads the user's profile and sessions into data, and renders the page.
func (c *call) accountPage(data *accountData) error {
	sessions := struct{ Items any }{Items: &data.Sessions}
	err := c.concurrently(
		func(c *call) error { return c.get("/v1/me", &data.Me) },
		func(c *call) error { return c.get("/v1/auth/sessions", &sessions) },
	)
	if err != nil {
		return err
	}

	// The page has the status of the problem, if there is one. Zero means 200 OK.
	status := 0
	if data.Problem != nil {
		status = min(data.Problem.Status, http.StatusInternalServerError)
	}

	return c.render("account", page{Title: "Your account", Active: "account", Status: status, Data: data})
}

// changeAccount performs an action on the user's own account.
func (c *call) changeAccount() error {
	form := c.r.PostForm
	action := c.r.PathValue("action")
	data := &accountData{}
	var err error
	switch action {
	case "end":
		_, err = c.requestAsUser(http.MethodDelete, "/v1/auth/sessions/"+url.PathEscape(form.Get("session")), nil, nil)
	case "others":
		_, err = c.requestAsUser(http.MethodDelete, "/v1/auth/sessions", nil, nil)
	case "name":
		_, err = c.requestAsUser(http.MethodPost, "/v1/me/name", map[string]string{"name": form.Get("name")}, nil)
		if err == nil {
			c.session.Name = strings.TrimSpace(form.Get("name"))
			c.sessionChanged = true
		}
	case "address":
		_, err = c.requestAsUser(http.MethodPost, "/v1/me/email", map[string]string{
			"email": strings.TrimSpace(form.Get("email")),
		}, nil)
	case "language":
		_, err = c.requestAsUser(http.MethodPost, "/v1/me/language", map[string]string{
			"language": strings.TrimSpace(form.Get("language")),
		}, nil)
	case "delete":
		if form.Get("sure") == "" {
			return badRequest("Tick the box to confirm that you no longer need this account.")
		}

		if _, err = c.requestAsUser(http.MethodDelete, "/v1/me", nil, nil); err == nil {
			c.session, c.sessionChanged = nil, true
			return c.toLogin("gone")
		}
	case "password":
		_, err = c.requestAsUser(http.MethodPost, "/v1/auth/password",
			map[string]string{"current": form.Get("current"), "new": form.Get("new")}, nil)
	case "enrol":
		_, err = c.requestAsUser(http.MethodPost, "/v1/auth/mfa/totp", nil, &data.Enrolment)
	case "activate":
		_, err = c.requestAsUser(http.MethodPost, "/v1/auth/mfa/totp/activate",
			map[string]string{"code": form.Get("code")}, data)
	case "codes":
		_, err = c.requestAsUser(http.MethodPost, "/v1/auth/mfa/recovery-codes", nil, data)
	case "remove":
		_, err = c.requestAsUser(http.MethodDelete, "/v1/auth/mfa/totp", nil, nil)
	default:
		return notFound("This action does not exist.")
	}

	switch {
	case errors.As(err, &data.Problem) && data.Problem.Status < http.StatusInternalServerError:
		data.Activating = strings.HasPrefix(data.Problem.Code, "totp_code_") // the user can try another code
		return c.accountPage(data)
	case err != nil:
		return err
	case data.Enrolment != nil || data.RecoveryCodes != nil: // the secret and the codes are shown only once
		return c.accountPage(data)
	}

	return c.redirect(Root + "/account?done=" + action)
}

// enrolment is a second factor that has yet to be activated.
type enrolment struct{ URI, Secret string }

// QRCode returns the QR code for authenticator apps. It is empty if the URI is too long for a QR code.
func (e *enrolment) QRCode() template.HTML {
	code, err := qr.Encode(e.URI, qr.M)
	if err != nil {
		return ""
	}

	const margin = 4 // scanners need an empty border
	var path strings.Builder
	for y := range code.Size {
		for x := range code.Size {
			if code.Black(x, y) {
				fmt.Fprintf(&path, "M%d %dh1v1h-1z", x+margin, y+margin)
			}
		}
	}

	size := code.Size + 2*margin
	const format = `<svg class="qr" role="img" aria-label="QR code for an authenticator app" viewBox="0 0 %d %[1]d">` +
		`<path fill="#fff" d="M0 0h%[1]dv%[1]dh-%[1]dz"/><path d="%s"/></svg>`
	return template.HTML(fmt.Sprintf(format, size, path.String())) //nolint:gosec // only numbers are inserted
}
