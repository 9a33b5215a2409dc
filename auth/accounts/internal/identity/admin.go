package identity

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// OperatorPaths are the prefixes and paths that Operator serves.
var OperatorPaths = []string{"/users", "/users/"}

// Operator returns a handler that lets operators manage users as administrators do, but without having an account. This
// is how the first user is created. The handler does not authenticate requests, so the code that mounts the handler
// must authenticate them.
func (s *Service) Operator() http.Handler {
	routes := []route{
		{Method: http.MethodGet, Path: "/users", handle: (*Service).listUsers},
		{Method: http.MethodPost, Path: "/users", handle: (*Service).createUser},
		{Method: http.MethodPost, Path: "/users/import", handle: (*Service).importUsers},
		{Method: http.MethodGet, Path: "/users/{id}", handle: (*Service).getUser},
		{Method: http.MethodPost, Path: "/users/{id}/roles", handle: (*Service).setRoles},
		{Method: http.MethodPost, Path: "/users/{id}/lock", handle: (*Service).lockUser},
		{Method: http.MethodPost, Path: "/users/{id}/unlock", handle: (*Service).unlockUser},
		{Method: http.MethodPost, Path: "/users/{id}/forget", handle: (*Service).forgetUser},
		{Method: http.MethodPost, Path: "/users/{id}/reset-factor", handle: (*Service).resetFactor},
	}
	for i := range routes {
		routes[i].Permission = api.Public
	}

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
	Language     string     `json:"language,omitempty"`
	Roles        []string   `json:"roles"`
	TOTP         bool       `json:"totp"`
	RegisteredAt time.Time  `json:"registeredAt"`
	LastLoginAt  *time.Time `json:"lastLoginAt,omitempty"`
}

// Users is a page of users.
type Users struct {
	Items []User `json:"items"`
	// Cursor requests the next page. It is empty on the last page.
	Cursor string `json:"cursor,omitempty"`
	// Roles are the roles that users can have.
	Roles []string `json:"roles"`
}

const (
	defaultPageSize = 50
	maxPageSize     = 200
)

// listUsers handles GET /v1/users. The latest users come first, apart from users who were imported with their IDs.
func (s *Service) listUsers(c *call) error {
	query := c.r.URL.Query()
	for name := range query {
		if !slices.Contains([]string{"limit", "cursor", "email", "q", "ids"}, name) {
			return api.NewProblem(api.CodeMalformed, "The request has an unknown parameter.", event.FieldError{
				Field:   name,
				Message: "there is no such parameter; there are limit, cursor, email, q and ids",
			})
		}
	}

	if query.Has("email") {
		return s.findUser(c, query.Get("email"))
	}

	limit := defaultPageSize
	if text := query.Get("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > maxPageSize {
			return api.NewProblem(api.CodeMalformed, "The limit is invalid.", event.FieldError{
				Field:   "limit",
				Message: "must be from 1 to " + strconv.Itoa(maxPageSize),
			})
		}

		limit = n
	}

	filter, err := userFilterOf(query)
	if err != nil {
		return err
	}

	// Read one extra row to find out whether there is another page.
	rows, err := s.cfg.Accounts.List(c.ctx, filter, limit+1)
	if err != nil {
		return err
	}

	page := Users{Items: []User{}, Roles: s.cfg.Roles}
	if len(rows) > limit {
		rows = rows[:limit]
		page.Cursor = rows[limit-1].ID
	}

	for _, row := range rows {
		page.Items = append(page.Items, newUserResponse(row.ID, row.State))
	}

	return c.writeJSON(http.StatusOK, page)
}

// userFilterOf returns the users that the parameters of a list select.
func userFilterOf(query url.Values) (filter accountdb.UserFilter, _ error) {
	filter.AfterID = query.Get("cursor")
	if filter.AfterID != "" && uuid.Validate(filter.AfterID) != nil {
		return filter, api.NewProblem(api.CodeMalformed, "The cursor does not belong to this list.", event.FieldError{
			Field:   "cursor",
			Message: "must be the cursor of the previous page",
		})
	}

	filter.Text = strings.TrimSpace(query.Get("q"))
	if !utf8.ValidString(filter.Text) || strings.ContainsFunc(filter.Text, unicode.IsControl) {
		return filter, api.Malformed("q", "must be a text without control characters")
	}

	if query.Has("ids") {
		filter.IDs = strings.Split(query.Get("ids"), ",")
	}

	isInvalid := func(id string) bool { return event.CheckStreamID(id) != nil }
	if len(filter.IDs) > maxPageSize || slices.ContainsFunc(filter.IDs, isInvalid) {
		return filter, api.Malformed("ids", fmt.Sprintf("must be 1 to %d IDs, separated by commas", maxPageSize))
	}

	return filter, nil
}

// findUser responds with the user who has the e-mail address. Users who contact support know their address, but not
// their ID.
func (s *Service) findUser(c *call, text string) error {
	email, err := normaliseEmail(text)
	if err != nil {
		return api.NewProblem(api.CodeMalformed, "The address is invalid.", invalidEmailField)
	}

	acct, err := s.findAccount(c.ctx, email)
	if err != nil {
		return err
	}

	page := Users{Items: []User{}, Roles: s.cfg.Roles}
	if acct.exists {
		page.Items = append(page.Items, newUserResponse(acct.id, acct.state))
	}

	return c.writeJSON(http.StatusOK, page)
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

// newUserResponse converts a user's state to the form that administrators see.
func newUserResponse(id string, state *userv1.UserState) User {
	response := User{
		ID:           id,
		Status:       codec.Word(state.GetStatus()),
		Reason:       state.GetReason(),
		Email:        state.GetEmail(),
		Name:         state.GetName(),
		Language:     state.GetLanguage(),
		Roles:        append([]string{}, state.GetRoles()...),
		TOTP:         state.GetTotp().GetActive(),
		RegisteredAt: state.GetRegisteredAt().AsTime(),
	}
	if last := state.GetLastLoginAt(); last != nil {
		at := last.AsTime()
		response.LastLoginAt = &at
	}

	return response
}

// createUser creates a user whose address needs no confirmation.
func (s *Service) createUser(c *call) error {
	var in struct {
		Email, Name, Password, Language string
		Roles                           []string
	}
	if err := c.readJSON(&in); err != nil {
		return err
	}

	registration := Registration{
		Email:    in.Email,
		Name:     strings.TrimSpace(in.Name),
		Password: secret.Of(in.Password),
		Roles:    in.Roles,
		Language: in.Language,
	}
	if err := s.checkRegistration(&registration); err != nil {
		return err
	}

	if err := s.checkRoles(registration.Roles); err != nil {
		return err
	}

	var id string
	err := s.perform(c, "user create", describeRoles(registration.Roles), func(ctx context.Context) (err error) {
		var existed bool
		id, existed, err = s.CreateUser(ctx, registration)
		if err == nil && existed {
			return api.CustomProblem(http.StatusConflict, codeEmailClaimed, "E-mail address claimed",
				"The address belongs to user "+id+".")
		}

		return err
	})
	if err != nil {
		return err
	}

	return c.writeJSON(http.StatusCreated, map[string]string{"id": id})
}

func describeRoles(roles []string) string { return fmt.Sprintf("with the roles %v", roles) }

// setRoles handles POST /v1/users/{id}/roles. The roles apply immediately, also in existing sessions.
func (s *Service) setRoles(c *call) error {
	var in RolesForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	if in.Roles == nil { // The field was probably omitted by mistake.
		return invalidRequest(event.FieldError{
			Field:   "roles",
			Message: "must be a list; an empty one removes all roles",
		})
	}

	if err := s.checkRoles(in.Roles); err != nil {
		return err
	}

	if err := s.administer(c, "user roles", describeRoles(in.Roles), &userv1.SetRoles{Roles: in.Roles}); err != nil {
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

	return s.administer(c, verbLock, in.Reason, &userv1.LockUser{Reason: in.Reason})
}

// maxWordLength is the maximum length, in bytes, of a word such as the reason for a lock.
const maxWordLength = 64

// isWord reports whether s consists of 1 to maxWordLength of the characters a-z, 0-9 and _.
func isWord(s string) bool {
	return s != "" && len(s) <= maxWordLength && strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789_") == ""
}

// unlockUser handles POST /v1/users/{id}/unlock. It also clears failed attempts.
func (s *Service) unlockUser(c *call) error {
	return s.administer(c, "user unlock", "", &userv1.UnlockUser{})
}

// administer runs a command on the user in the request path, and writes the response.
func (s *Service) administer(c *call, verb jobs.Verb, details string, command proto.Message) error {
	err := s.performOnUser(c, verb, details, func(ctx context.Context, id string) error {
		_, err := s.cfg.Accounts.Users.Do(ctx, id, command)
		return err
	})
	if err != nil {
		return err
	}

	return c.writeNoContent()
}

// adminError converts the rejection user_not_found to a 404 response. Only administrators may learn that a user does
// not exist.
func adminError(err error) error {
	if rejectionCode(err) == codeUserNotFound {
		return userNotFound()
	}

	return err
}

func userNotFound() *api.Problem { return api.NewProblem(api.CodeNotFound, "There is no such user.") }
