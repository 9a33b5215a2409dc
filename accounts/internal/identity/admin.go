package identity

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
	"github.com/cqrsflow/cqrsflow/schemas"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// OperatorPaths are the prefixes and paths that Operator serves.
var OperatorPaths = []string{"/users", "/users/"}

// Operator returns a handler with which operators manage users as administrators do, but without being users
// themselves. This is how the first user is created. It does not authenticate requests; whoever mounts it must do so.
func (s *Service) Operator() http.Handler {
	routes := []route{
		{method: http.MethodGet, path: "/users", handle: s.listUsers},
		{method: http.MethodPost, path: "/users", handle: s.createUser},
		{method: http.MethodGet, path: "/users/{id}", handle: s.getUser},
		{method: http.MethodPost, path: "/users/{id}/roles", handle: s.setRoles},
		{method: http.MethodPost, path: "/users/{id}/lock", handle: s.lockUser},
		{method: http.MethodPost, path: "/users/{id}/unlock", handle: s.unlockUser},
		{method: http.MethodPost, path: "/users/{id}/forget", handle: s.forgetUser},
		{method: http.MethodPost, path: "/users/{id}/reset-factor", handle: s.resetFactor},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.WithContext(accountdb.WithActor(r.Context(), "operator"))
		s.serveRoute(w, r, matchRoute(routes, r))
	})
}

// User is a user as shown to administrators.
type User struct {
	ID string `json:"id"`
	// Status is active or locked. Reason is why a user is locked.
	Status       string     `json:"status"`
	Reason       string     `json:"reason,omitempty"`
	Email        string     `json:"email"`
	Name         string     `json:"name"`
	Roles        []string   `json:"roles"`
	TOTP         bool       `json:"totp"`
	RegisteredAt time.Time  `json:"registeredAt"`
	LastLoginAt  *time.Time `json:"lastLoginAt,omitempty"`
}

// Users is a page of users.
type Users struct {
	Items []User `json:"items"`
	// Cursor requests the next page. It is empty on the last one.
	Cursor string `json:"cursor,omitempty"`
	// Roles are the roles that users can have.
	Roles []string `json:"roles"`
}

const (
	defaultPageSize = 50
	maxPageSize     = 200
)

// listUsers handles GET /v1/users. The latest users come first.
func (s *Service) listUsers(c *call) error {
	limit, q := defaultPageSize, c.r.URL.Query()
	for name := range q {
		if name != "limit" && name != "cursor" && name != "email" {
			return httpproblem.Malformed("The request has an unknown parameter.", event.FieldError{
				Field:   name,
				Message: "there is no such parameter; there are limit, cursor and email",
			})
		}
	}

	if q.Has("email") {
		return s.findUser(c, q.Get("email"))
	}

	if text := q.Get("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > maxPageSize {
			return httpproblem.Malformed("The limit is invalid.", event.FieldError{
				Field:   "limit",
				Message: "must be from 1 to " + strconv.Itoa(maxPageSize),
			})
		}

		limit = n
	}

	cursor := q.Get("cursor")
	if cursor != "" && uuid.Validate(cursor) != nil {
		return httpproblem.Malformed("The cursor does not belong to this list.", event.FieldError{
			Field:   "cursor",
			Message: "must be that of the previous page",
		})
	}

	rows, err := s.cfg.Accounts.List(c.ctx, limit+1, cursor)
	if err != nil {
		return err
	}

	out := Users{Items: []User{}, Roles: s.cfg.Roles}
	if len(rows) > limit {
		rows = rows[:limit]
		out.Cursor = rows[limit-1].ID
	}

	for _, row := range rows {
		out.Items = append(out.Items, newUserResponse(row.ID, row.State))
	}

	return c.writeJSON(http.StatusOK, out)
}

// findUser answers with the user who has the address. People who call for help know their address, but not their ID.
func (s *Service) findUser(c *call, text string) error {
	email, err := normaliseEmail(text)
	if err != nil {
		return httpproblem.Malformed("The address is invalid.", invalidEmailField)
	}

	who, err := s.findAccount(c.ctx, email)
	if err != nil {
		return err
	}

	out := Users{Items: []User{}, Roles: s.cfg.Roles}
	if who.exists {
		out.Items = append(out.Items, newUserResponse(who.id, who.state))
	}

	return c.writeJSON(http.StatusOK, out)
}

// getUser handles GET /v1/users/{id}.
func (s *Service) getUser(c *call) error {
	id := c.r.PathValue("id")
	if event.CheckStreamID(id) != nil {
		return userNotFound()
	}

	row, err := s.cfg.Accounts.Users.Get(c.ctx, id)
	switch {
	case err != nil:
		return err
	case row.Version == 0:
		return userNotFound()
	}

	return c.writeJSON(http.StatusOK, newUserResponse(row.ID, row.State))
}

func newUserResponse(id string, u *userv1.UserState) User {
	out := User{
		ID:           id,
		Status:       schemas.Word(u.GetStatus()),
		Reason:       u.GetReason(),
		Email:        u.GetEmail(),
		Name:         u.GetName(),
		Roles:        append([]string{}, u.GetRoles()...),
		TOTP:         u.GetTotp().GetActive(),
		RegisteredAt: u.GetRegisteredAt().AsTime(),
	}
	if last := u.GetLastLoginAt(); last != nil {
		at := last.AsTime()
		out.LastLoginAt = &at
	}

	return out
}

// createUser creates a user whose address needs no confirmation.
func (s *Service) createUser(c *call) error {
	var in struct {
		Email, Name, Password string
		Roles                 []string
	}
	if err := c.readJSON(&in); err != nil {
		return err
	}

	r := Registration{
		Email:    in.Email,
		Name:     strings.TrimSpace(in.Name),
		Password: secret.Of(in.Password),
		Roles:    in.Roles,
	}
	if err := s.checkRegistration(&r); err != nil {
		return err
	}

	if err := s.checkRoles(r.Roles); err != nil {
		return err
	}

	id, existed, err := s.CreateUser(c.ctx, r)
	switch {
	case err != nil:
		return err
	case existed:
		return newProblem(http.StatusConflict, codeEmailClaimed, "E-mail address claimed",
			"The address belongs to user "+id+".")
	}

	s.logAdminAction(c, "created", id, "roles", r.Roles)
	return c.writeJSON(http.StatusCreated, map[string]string{"id": id})
}

// setRoles handles POST /v1/users/{id}/roles. The roles apply immediately, also in existing sessions.
func (s *Service) setRoles(c *call) error {
	var in RolesForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	if in.Roles == nil { // probably left out by mistake
		return invalidRequest(event.FieldError{
			Field:   "roles",
			Message: "must be a list; an empty one removes all roles",
		})
	}

	if err := s.checkRoles(in.Roles); err != nil {
		return err
	}

	if err := s.administer(c, "roles set", &userv1.SetRoles{Roles: in.Roles}, "roles", in.Roles); err != nil {
		return err
	}

	s.publishChangesLater(c.r.PathValue("id"))
	return nil
}

// lockUser handles POST /v1/users/{id}/lock. It ends all sessions.
func (s *Service) lockUser(c *call) error {
	var in ReasonForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	if !isWord(in.Reason) {
		return invalidRequest(event.FieldError{
			Field:   "reason",
			Message: "must be a word such as reported_stolen: 1 to 64 of the characters a-z 0-9 _",
		})
	}

	return s.administer(c, "locked", &userv1.LockUser{Reason: in.Reason}, "reason", in.Reason)
}

func isWord(s string) bool {
	return s != "" && len(s) <= 64 && strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789_") == ""
}

// unlockUser handles POST /v1/users/{id}/unlock. It also clears failed attempts.
func (s *Service) unlockUser(c *call) error {
	return s.administer(c, "unlocked", &userv1.UnlockUser{})
}

// administer sends a command to a user.
func (s *Service) administer(c *call, what string, body proto.Message, more ...any) error {
	id := c.r.PathValue("id")
	if event.CheckStreamID(id) != nil {
		return userNotFound()
	}

	if _, err := s.cfg.Accounts.Users.Do(c.ctx, id, body); err != nil {
		return adminError(err)
	}

	s.logAdminAction(c, what, id, more...)
	return c.writeNoContent()
}

// logAdminAction logs who has done what to which user.
func (s *Service) logAdminAction(c *call, what, user string, more ...any) {
	by := []any{"by", "operator"}
	if c.caller != nil {
		by = []any{"by", c.caller.User, "session", c.caller.Session}
	}

	s.cfg.Logger.Info("user administered", slices.Concat([]any{"what", what, "user", user}, by, more)...)
}

// adminError reveals errors to administrators that others do not see.
func adminError(err error) error {
	if rejectionCode(err) == codeUserNotFound {
		return userNotFound()
	}

	return err
}

func userNotFound() *problem { return httpproblem.NotFound("There is no such user.") }
