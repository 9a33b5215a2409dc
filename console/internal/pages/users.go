package pages

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// user is a user as administrators see it.
type user struct {
	ID, Status, Reason, Email, Name string
	Roles                           []string
	TOTP                            bool
	RegisteredAt                    time.Time
	LastLoginAt                     *time.Time
}

// Has reports whether the user has a role.
func (u *user) Has(role string) bool { return slices.Contains(u.Roles, role) }

func (c *Console) users(p *call) error {
	ask := url.Values{"limit": {"50"}}
	if cursor := p.r.URL.Query().Get("cursor"); cursor != "" {
		ask.Set("cursor", cursor)
	}

	email := strings.TrimSpace(p.r.URL.Query().Get("email"))
	if email != "" {
		ask = url.Values{"email": {email}}
	}

	var list struct {
		Items  []user
		Cursor string
	}
	if err := p.get("/v1/users?"+ask.Encode(), &list); err != nil {
		return err
	}

	next := ""
	if list.Cursor != "" {
		next = Root + "/users?" + url.Values{"cursor": {list.Cursor}}.Encode()
	}

	return p.render("users", page{
		Title:  "Users",
		Active: "users",
		Data:   map[string]any{"Items": list.Items, "Next": next, "Email": email},
	})
}

// userData is the data of a user's page.
type userData struct {
	User    user
	Roles   []string
	Problem *problem
}

func (c *Console) user(p *call) error { return p.userPage(nil) }

func (c *call) userPage(wrong *problem) error {
	d := &userData{Problem: wrong}
	var all struct{ Roles []string }
	if err := c.get("/v1/users?limit=1", &all); err != nil {
		return err
	}

	if err := c.get("/v1/users/"+url.PathEscape(c.r.PathValue("id")), &d.User); err != nil {
		return err
	}

	d.Roles = all.Roles
	for _, role := range d.User.Roles { // show also those that can no longer be given
		if !slices.Contains(d.Roles, role) {
			d.Roles = append(d.Roles, role)
		}
	}

	status := 0
	if wrong != nil {
		status = wrong.Status
	}

	title := d.User.Name
	if title == "" {
		title = d.User.ID
	}

	return c.render("user", page{Title: title, Active: "users", Status: status, Data: d})
}

// administer performs an action on a user.
func (c *Console) administer(p *call) error {
	id := p.r.PathValue("id")
	action := p.r.PathValue("action")
	if err := p.r.ParseForm(); err != nil {
		return badRequest("The form could not be read.")
	}

	var body any = struct{}{}
	switch action {
	case "lock":
		body = map[string]string{
			"reason": strings.ReplaceAll(strings.ToLower(strings.TrimSpace(p.r.PostForm.Get("reason"))), " ", "_"),
		}
	case "roles":
		body = map[string][]string{"roles": append([]string{}, p.r.PostForm["role"]...)}
	case "unlock":
	case "forget":
		if p.r.PostForm.Get("confirm") != id {
			return p.userPage(&problem{
				Status: http.StatusUnprocessableEntity,
				Title:  "Not forgotten",
				Detail: "To forget this user, type the ID exactly as shown.",
			})
		}
	default:
		return notFound("This action does not exist.")
	}

	_, err := p.as(http.MethodPost, "/v1/users/"+url.PathEscape(id)+"/"+action, body, nil)
	if wrong, ok := errors.AsType[*problem](err); ok &&
		(wrong.Status == http.StatusUnprocessableEntity || wrong.Status == http.StatusConflict) {
		return p.userPage(wrong)
	}

	if err != nil {
		return err
	}

	return p.redirect(Root + "/users/" + url.PathEscape(id) + "?done=" + action)
}
