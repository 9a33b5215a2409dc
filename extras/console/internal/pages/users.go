package pages

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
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
	Filter  url.Values
	Pager   pager
	Problem *api.Problem
}

// users shows a page of the users that match a text, or of all users.
func (c *call) users() error {
	data := &usersData{Filter: c.filterOf("q")}
	result := page{Title: "Users", Active: "users", Data: data}
	err := c.get("/v1/users?"+userQuery(data.Filter.Get("q"), c.pageQuery(nil)).Encode(), &data.userList)
	if errors.As(err, &data.Problem) && data.Problem.Status == http.StatusBadRequest {
		result.Status = data.Problem.Status
	} else if err != nil {
		return err
	}

	data.Pager = c.pagerOf("/users", data.Filter, data.Cursor)
	return c.render("users", result)
}

var emailAddress = regexp.MustCompile(`^[^@\s]+@[^@\s]+\.[^@\s]+$`)

// userQuery returns the API's parameters that search for a user's ID, name or address. paging selects the page.
func userQuery(text string, paging url.Values) url.Values {
	if emailAddress.MatchString(text) { // The API normalizes a whole address, and has an index for it.
		return url.Values{"email": {text}}
	}

	if text != "" {
		paging.Set("q", cmp.Or(userIDOf(text), text))
	}

	return paging
}

// findUsers returns the first users that match a text. If the API rejects the text, no user matches.
func (c *call) findUsers(text string) (found userList, _ error) {
	query := userQuery(text, url.Values{"limit": {"10"}})
	err := c.get("/v1/users?"+query.Encode(), &found)
	return found, ignoreRejection(err)
}

// userData is the data of a user's page.
type userData struct {
	User  user
	Roles []string
}

// user shows a user.
func (c *call) user() error {
	data := &userData{}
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

	title := cmp.Or(data.User.Name, data.User.ID)
	done := data.User.confirmation(c.r.URL.Query().Get("done"))
	return c.render("user", page{Title: title, Active: "users", Done: done, Data: data})
}

// confirmation returns the message that follows a lock or an unlock, as long as it is true.
func (u *user) confirmation(action string) string {
	switch {
	case action == "lock" && u.Status == "locked":
		return "The user is locked, and all their sessions have ended."
	case action == "unlock" && u.Status != "locked":
		return "The user can log in again."
	}

	return ""
}

// changedRoles returns the roles that a user has after the changes in a form. The form has the roles that its page
// showed as "had", so it does not undo what another administrator has changed since.
func (c *call) changedRoles(id string) ([]string, error) {
	var current user
	if err := c.get("/v1/users/"+url.PathEscape(id), &current); err != nil {
		return nil, err
	}

	had, ticked := c.r.PostForm["had"], c.r.PostForm["role"]
	roles := []string{}
	for _, role := range slices.Concat(current.Roles, ticked) {
		isWanted := slices.Contains(ticked, role)
		isUntouched := isWanted == slices.Contains(had, role)
		if isUntouched {
			isWanted = current.Has(role)
		}
		if isWanted && !slices.Contains(roles, role) {
			roles = append(roles, role)
		}
	}

	return roles, nil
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
		roles, err := c.changedRoles(id)
		if err != nil {
			return err
		}

		body = map[string][]string{"roles": roles}
	case "unlock": // has no parameters
	case "forget":
		if c.r.PostForm.Get("confirm") != id {
			return invalidFields(http.StatusUnprocessableEntity, []event.FieldError{
				{Field: "confirm", Message: "to forget this user, type the ID exactly as shown"},
			})
		}
	default:
		return notFound("This action does not exist.")
	}

	_, err := c.requestAsUser(http.MethodPost, "/v1/users/"+url.PathEscape(id)+"/"+action, body, nil)
	if action == "forget" && ignoreNotFound(err) == nil { // The user no longer has a page.
		return c.redirect(Root + "/users?done=forget")
	}
	if err != nil {
		return err
	}

	return c.redirect(Root + "/users/" + url.PathEscape(id) + "?done=" + action)
}
