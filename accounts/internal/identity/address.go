package identity

import (
	"context"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/cqrsflow/cqrsflow/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/event"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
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

// requestAddress handles POST /v1/me/email. The address only changes once the mail has been read. Whether somebody else
// has it is checked after the answer, and only its owner learns.
func (s *Service) requestAddress(c *call) error {
	var in EmailForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	email, err := parseEmailField(in.Email)
	if err != nil {
		return err
	}
	if email == c.caller.user.GetEmail() {
		return invalidRequest(event.FieldError{Field: "email", Message: "is already your address"})
	}

	t := newMailToken(c.caller.User)
	_, err = s.cfg.Accounts.Users.Do(c.ctx, c.caller.User, &userv1.RequestEmailChange{
		Email:          email,
		Token:          t.hash(),
		ValidFor:       durationpb.New(confirmationLifetime),
		Authentication: c.caller.authentication(),
		Origin:         s.origin(c),
	})
	if err != nil {
		return err
	}

	s.sendMailLater("confirm another address", func(ctx context.Context) (mail.Message, error) {
		holder, err := s.findAccount(ctx, email)
		switch {
		case err != nil || holder.exists && !s.mailLimiter.allow(email, s.cfg.Now()):
			return mail.Message{}, err
		case holder.exists:
			return s.mails.AddressTaken(email)
		}

		return s.mails.ConfirmAddress(email, t.link(s.cfg.PublicURL+"/account/email"), confirmationLifetime)
	})
	return c.writeAccepted()
}

// confirmAddress handles POST /v1/auth/email/confirm. It needs the session of the user who has requested the change, so
// that nobody adds somebody else's address to an account of their own by sending its owner a link.
func (s *Service) confirmAddress(c *call) error {
	var in TokenForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	t, ok := parseMailToken(in.Token)
	if !ok || t.user != c.caller.User {
		return publicRejections["token_invalid"]
	}

	row, err := s.cfg.Accounts.Users.Do(c.ctx, t.user, &userv1.ChangeEmail{Token: t.hash(), Origin: s.origin(c)})
	switch {
	case rejectionCode(err) == codeEmailClaimed:
		return addressTaken()
	case err != nil:
		return err
	case row.State.GetEmail() != c.caller.user.GetEmail():
		s.cfg.Logger.Info("address changed", "user", t.user)
		s.notifyFormerAddress(c.caller.user.GetEmail(), mail.AddressChanged)
	}

	return c.writeNoContent()
}

// notifyFormerAddress notifies the owner of an address that no longer has an account.
func (s *Service) notifyFormerAddress(email string, why mail.RemovalReason) {
	s.sendMailLater("notify the owner of a former address", func(context.Context) (mail.Message, error) {
		return s.mails.AddressRemoved(email, why)
	})
}
