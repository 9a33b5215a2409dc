package pages

import (
	"cmp"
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

// userList is a page of users.
type userList struct {
	Items  []user
	Cursor string
}

// usersData is the data of the list of users.
type usersData struct {
	userList
	Email string
	Pager pager
}

// users shows a page of users, or the user with a given email address.
func (c *call) users() error {
	filter := c.filterOf("email")
	data := &usersData{Email: filter.Get("email")}
	query := filter
	if data.Email == "" {
		query = c.pageQuery(nil)
	}

	if err := c.get("/v1/users?"+query.Encode(), data); err != nil {
		return err
	}

	data.Pager = c.pagerOf("/users", filter, data.Cursor)
	return c.render("users", page{Title: "Users", Active: "users", Data: data})
}

// userData is the data of a user's page.
type userData struct {
	User    user
	Roles   []string
	Problem *problem
}

func (c *call) user() error { return c.userPage(nil) }

// userPage shows a user. rejection is the reason why the administrator's last action failed, or nil.
func (c *call) userPage(rejection *problem) error {
	data := &userData{Problem: rejection}
	// The list of users is requested only because its response contains the roles that can be assigned.
	var all struct{ Roles []string }
	if err := c.get("/v1/users?limit=1", &all); err != nil {
		return err
	}

	if err := c.get("/v1/users/"+url.PathEscape(c.r.PathValue("id")), &data.User); err != nil {
		return err
	}

	data.Roles = all.Roles
	for _, role := range data.User.Roles { // also show roles that can no longer be assigned
		if !slices.Contains(data.Roles, role) {
			data.Roles = append(data.Roles, role)
		}
	}

	status := 0
	if rejection != nil {
		status = rejection.Status
	}

	title := cmp.Or(data.User.Name, data.User.ID)

	return c.render("user", page{Title: title, Active: "users", Status: status, Data: data})
}

// administer performs an action on a user.
func (c *call) administer() error {
	id := c.r.PathValue("id")
	action := c.r.PathValue("action")
	var body any = struct{}{}
	switch action {
	case "lock":
		reason := strings.ToLower(strings.TrimSpace(c.r.PostForm.Get("reason")))
		body = map[string]string{"reason": strings.ReplaceAll(reason, " ", "_")}
	case "roles":
		body = map[string][]string{"roles": append([]string{}, c.r.PostForm["role"]...)}
	case "unlock": // has no parameters
	case "forget":
		if c.r.PostForm.Get("confirm") != id {
			return c.userPage(&problem{
				Status: http.StatusUnprocessableEntity,
				Title:  "Not forgotten",
				Detail: "To forget this user, type the ID exactly as shown.",
			})
		}
	default:
		return notFound("This action does not exist.")
	}

	_, err := c.requestAsUser(http.MethodPost, "/v1/users/"+url.PathEscape(id)+"/"+action, body, nil)
	if rejection, ok := errors.AsType[*problem](err); ok &&
		(rejection.Status == http.StatusUnprocessableEntity || rejection.Status == http.StatusConflict) {
		return c.userPage(rejection)
	}

	if err != nil {
		return err
	}

	return c.redirect(Root + "/users/" + url.PathEscape(id) + "?done=" + action)
}
