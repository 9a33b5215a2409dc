package user

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

func (d decision) rename(c *userv1.RenameUser) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	return emit(&userv1.UserRenamed{Name: c.GetName(), RenamedAt: d.timestamp})
}

func (d decision) setLanguage(c *userv1.SetLanguage) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	return emit(&userv1.LanguageSet{Language: c.GetLanguage(), SetAt: d.timestamp})
}

// requestEmailChange records a new address, which the user still has to confirm. It requires a recent authentication,
// because the owner of the address can reset the password.
func (d decision) requestEmailChange(command *userv1.RequestEmailChange) (decider.Events, error) {
	if err := d.checkRecentAuthentication(command.GetAuthentication()); err != nil {
		return nil, err
	}

	if err := d.checkMailInterval(d.state.GetEmailChange().GetPending()); err != nil {
		return nil, err
	}

	return emit(&userv1.EmailChangeRequested{
		Email:       command.GetEmail(),
		Token:       command.GetToken(),
		ExpiresAt:   d.expiryAfter(command.GetValidFor()),
		Origin:      proto.CloneOf(command.GetOrigin()),
		RequestedAt: d.timestamp,
	})
}

// changeEmail applies the requested address if the token is valid. If the same token has already changed the address,
// the command is accepted and changes nothing. This lets a client retry after it missed the response.
func (d decision) changeEmail(command *userv1.ChangeEmail) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	change := d.state.GetEmailChange()
	if change != nil && change.GetEmail() == d.state.GetEmail() &&
		bytes.Equal(change.GetPending().GetToken(), command.GetToken()) {
		return nil, nil
	}

	if err := d.checkToken(change.GetPending(), command.GetToken()); err != nil {
		return nil, err
	}

	return emit(&userv1.EmailChanged{
		Email:     change.GetEmail(),
		Origin:    proto.CloneOf(command.GetOrigin()),
		ChangedAt: d.timestamp,
	})
}
