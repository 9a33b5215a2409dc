package identity

import (
	"encoding/json"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/password"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// importLine is the JSON form of a user from another system.
type importLine struct {
	ID           string   `json:"id"`
	Email        string   `json:"email"`
	Name         string   `json:"name"`
	PasswordHash string   `json:"passwordHash"`
	Roles        []string `json:"roles"`
	Language     string   `json:"language"`
}

// ImportedUser is a valid user from another system.
type ImportedUser struct {
	// ID is the user's UUID in canonical form. A later import recognizes the user only by it.
	ID      string
	command *userv1.RegisterUser
}

// Email returns the normalised address.
func (u ImportedUser) Email() string { return u.command.GetEmail() }

// ParseImportedUser parses and validates a JSON object. availableRoles are the roles that users can have. The error
// lists all invalid fields, and quotes neither the hash nor personal data.
func ParseImportedUser(data json.RawMessage, availableRoles []string) (ImportedUser, error) {
	if !utf8.Valid(data) {
		return ImportedUser{}, errors.New("it is not valid UTF-8; convert the file to UTF-8, for example with iconv")
	}

	var line importLine
	if err := strictjson.Decode(data, &line); err != nil {
		if !json.Valid(data) {
			return ImportedUser{}, errors.New("it is not one JSON object")
		}

		return ImportedUser{}, errors.New(describeProblem(decodeProblem(err, &line)))
	}

	var faults []string
	var user ImportedUser
	if id, err := uuid.Parse(line.ID); err == nil {
		user.ID = id.String()
	} else {
		faults = append(faults, "id: must be a UUID that is the same in every export of this user")
	}

	email, err := normaliseEmail(line.Email)
	if err != nil {
		faults = append(faults, describeField(invalidEmailField))
	}

	name := strings.TrimSpace(line.Name)
	if !isName(name) {
		faults = append(faults, describeField(invalidNameField))
	}

	credential, err := password.Import(line.PasswordHash)
	if err != nil {
		faults = append(faults, "passwordHash: "+err.Error())
	}

	if line.Roles == nil {
		line.Roles = []string{roleCustomer}
	}
	if err := checkRolesAmong(line.Roles, availableRoles); err != nil {
		faults = append(faults, describeProblem(problemOf(err)))
	}

	language, ok := mail.ParseLanguage(line.Language)
	if !ok && line.Language != "" {
		faults = append(faults, describeField(invalidLanguageField))
	}
	if len(faults) > 0 {
		return ImportedUser{}, errors.New(strings.Join(faults, "; "))
	}

	user.command = &userv1.RegisterUser{
		Email:      email,
		Name:       name,
		Credential: credential,
		Roles:      line.Roles,
		Language:   language,
	}
	return user, nil
}

// describeProblem returns the first invalid field of a problem or, if there is none, its detail.
func describeProblem(p *api.Problem) string {
	if len(p.Errors) == 0 {
		return p.Detail
	}

	return describeField(p.Errors[0])
}

func describeField(e event.FieldError) string { return e.Field + ": " + e.Message }
