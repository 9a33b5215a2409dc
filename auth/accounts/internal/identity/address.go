package identity

import (
	"context"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// changeName handles POST /v1/me/name.
func (s *Service) changeName(c *call) error {
	var in NameForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	in.Name = strings.TrimSpace(in.Name)
	if !isName(in.Name) {
		return invalidRequest(invalidNameField)
	}

	if _, err := s.cfg.Accounts.Users.Do(c.ctx, c.caller.User, &userv1.RenameUser{Name: in.Name}); err != nil {
		return err
	}

	return c.writeNoContent()
}

// requestAddress handles POST /v1/me/email. The address changes only after the user follows the link in the mail. The
// response must not reveal whether the address belongs to another user. That check therefore runs after the response,
// and only the owner of the address is notified of the result.
func (s *Service) requestAddress(c *call) error {
	email, err := c.readEmail()
	if err != nil {
		return err
	}
	if email == c.caller.user.GetEmail() {
		return invalidRequest(event.FieldError{Field: "email", Message: "is already your address"})
	}

	token := newMailToken(c.caller.User)
	_, err = s.cfg.Accounts.Users.Do(c.ctx, c.caller.User, &userv1.RequestEmailChange{
		Email:          email,
		Token:          token.hash(),
		ValidFor:       durationpb.New(mail.ConfirmationLifetime),
		Authentication: c.caller.authentication(),
		Origin:         s.origin(c),
	})
	if err != nil {
		return err
	}

	s.sendMailLater("confirm another address", func(ctx context.Context) (mail.Message, error) {
		holder, err := s.findAccount(ctx, email)
		if err != nil {
			return mail.Message{}, err
		}

		if !s.addressChangeMails.allow(email, s.cfg.Now()) {
			return mail.Message{}, nil
		}
		if holder.exists {
			return s.cfg.Templates.Notice(mail.AddressTaken, recipientOf(holder.state))
		}

		to := mail.Recipient{Address: email, Language: c.caller.user.GetLanguage()}
		return s.cfg.Templates.WithLink(mail.ChangeAddress, to, token.link(s.cfg.PublicURL+"/account/email"))
	})
	return c.writeAccepted()
}

// confirmAddress handles POST /v1/auth/email/confirm. It requires a session of the user who requested the change.
// Otherwise an attacker could add a victim's address to the attacker's account by sending the victim a link.
func (s *Service) confirmAddress(c *call) error {
	var in TokenForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	token, ok := parseMailToken(in.Token)
	if !ok || token.user != c.caller.User {
		return publicRejections["token_invalid"]
	}

	row, err := s.cfg.Accounts.Users.Do(c.ctx, token.user, &userv1.ChangeEmail{
		Token:  token.hash(),
		Origin: s.origin(c),
	})
	switch {
	case rejectionCode(err) == codeEmailClaimed:
		return addressTaken()
	case err != nil:
		return err
	case row.State.GetEmail() != c.caller.user.GetEmail():
		s.cfg.Logger.Info("address changed", "user", token.user)
	}

	return c.writeNoContent()
}
