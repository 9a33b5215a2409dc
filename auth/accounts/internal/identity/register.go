package identity

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/password"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

const (
	// maxNameLength is the maximum length of a user's name, in characters.
	maxNameLength = 200
	// roleCustomer is the role of users who register themselves.
	roleCustomer = "customer"
)

// Registration describes a new user.
type Registration struct {
	Email, Name string
	Password    secret.Text
	Roles       []string
	// Language is the language of the user's mails, as a BCP 47 tag, or "".
	Language string
}

// invitation is the content of a registration link. A client that presents an invitation has therefore read the mail.
// The invitation is encrypted, and the server does not store it.
type invitation struct {
	Email   string    `json:"m"`
	Expires time.Time `json:"e"`
	// Language is the language that the request for the mail has preferred, or "".
	Language string `json:"l,omitempty"`
}

// register handles POST /v1/auth/register. It only mails a link. The person who follows the link chooses the name and
// the password, so an attacker cannot prepare an account for another person. Only the owner of the address learns
// whether the address has an account.
func (s *Service) register(c *call) error {
	email, err := c.readEmail()
	if err != nil {
		return err
	}

	acct, err := s.findAccount(c.ctx, email)
	if err != nil {
		return err
	}

	now := s.cfg.Now()
	language := s.requestedLanguage(c)
	s.sendMailLater("send a registration mail", func(context.Context) (mail.Message, error) {
		if !s.registrationMails.allow(email, now) {
			return mail.Message{}, nil
		}
		if acct.exists {
			return s.cfg.Templates.Notice(mail.AddressTaken, recipientOf(acct.state))
		}

		invited := invitation{Email: email, Expires: now.Add(mail.ConfirmationLifetime), Language: language}
		plain, err := json.Marshal(invited)
		if err != nil {
			return mail.Message{}, err
		}

		link := secret.Of(s.cfg.PublicURL + "/account/confirm#token=" + s.keys.registrations.Seal(plain))
		return s.cfg.Templates.WithLink(mail.Register, mail.Recipient{Address: email, Language: language}, link)
	})
	return c.writeAccepted()
}

// confirm handles POST /v1/auth/confirm, which creates the account.
func (s *Service) confirm(c *call) error {
	var in NewUserForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	var invited invitation
	plain, ok := s.keys.registrations.Open(in.Token)
	switch {
	case !ok || json.Unmarshal(plain, &invited) != nil:
		return publicRejections["token_invalid"]
	case !s.cfg.Now().Before(invited.Expires):
		return publicRejections["token_expired"]
	}

	acct, err := s.findAccount(c.ctx, invited.Email)
	switch {
	case err != nil:
		return err
	case acct.exists: // the link has been used
		return publicRejections["token_invalid"]
	}

	registration := Registration{
		Email:    invited.Email,
		Name:     strings.TrimSpace(in.Name),
		Password: secret.Of(in.Password),
		Roles:    []string{roleCustomer},
		Language: cmp.Or(s.requestedLanguage(c), invited.Language),
	}
	if err := s.checkRegistration(&registration); err != nil {
		return err
	}

	user, err := s.registerUser(c.ctx, registration, s.origin(c))
	switch {
	case rejectionCode(err) == codeEmailClaimed: // A concurrent request has just registered the address.
		return publicRejections["token_invalid"]
	case err != nil:
		return err
	}

	s.cfg.Logger.Info("registered", "user", user)
	return c.writeNoContent()
}

// CreateUser creates a user for an operator. The address does not have to be confirmed. It returns the user's ID. If
// the address already belongs to a user, it returns that user's ID, and existed is true. After an error, CreateUser can
// safely be called again.
func (s *Service) CreateUser(ctx context.Context, registration Registration) (user string, existed bool, err error) {
	if registration.Email, err = parseEmailField(registration.Email); err != nil {
		return "", false, err
	}

	acct, err := s.findAccount(ctx, registration.Email)
	if err != nil || acct.exists {
		return acct.id, acct.exists, err
	}

	user, err = s.registerUser(ctx, registration, nil)
	if rejectionCode(err) == codeEmailClaimed { // A concurrent call has just registered the address.
		acct, err = s.findAccount(ctx, registration.Email)
		return acct.id, err == nil, err
	}

	return user, false, err
}

// registerUser hashes the password and creates the user. If the address belongs to another user, the error is a
// rejection with email_claimed.
func (s *Service) registerUser(
	ctx context.Context,
	registration Registration,
	origin *typev1.Origin,
) (user string, err error) {
	phc, err := s.hashPassword(ctx, origin, registration.Password)
	if err != nil {
		return "", err
	}

	user = uuid.Must(uuid.NewV7()).String() // Version 7 IDs sort by time, and users are listed by ID.
	_, err = s.cfg.Accounts.Users.Do(ctx, user, &userv1.RegisterUser{
		Email:      registration.Email,
		Name:       registration.Name,
		Language:   registration.Language,
		Credential: phc,
		Roles:      registration.Roles,
		Origin:     origin,
	})
	if err != nil {
		return "", err
	}

	s.publishChangesLater(user)
	return user, nil
}

// checkRegistration validates a registration, and normalises its address and language.
func (s *Service) checkRegistration(registration *Registration) error {
	var fieldErrors []event.FieldError
	email, err := normaliseEmail(registration.Email)
	if err != nil {
		fieldErrors = append(fieldErrors, invalidEmailField)
	}
	if !isName(registration.Name) {
		fieldErrors = append(fieldErrors, invalidNameField)
	}

	language, ok := mail.ParseLanguage(registration.Language)
	if !ok && registration.Language != "" {
		fieldErrors = append(fieldErrors, invalidLanguageField)
	}
	if len(fieldErrors) > 0 {
		return invalidRequest(fieldErrors...)
	}

	registration.Email = email
	registration.Language = language
	return password.Policy{
		Context: []string{registration.Email, registration.Name, s.cfg.Product},
	}.Check(registration.Password)
}

// isName reports whether s is acceptable as a name.
func isName(s string) bool {
	n := utf8.RuneCountInString(s)
	return n >= 1 && n <= maxNameLength && utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

var invalidNameField = event.FieldError{
	Field:   "name",
	Message: "must have 1 to 200 characters, without control characters",
}
