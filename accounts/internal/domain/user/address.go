package user

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

func (d decision) rename(c *userv1.RenameUser) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	return emit(&userv1.UserRenamed{Name: c.GetName(), RenamedAt: d.timestamp})
}

// requestEmailChange requires a recent authentication, because the owner of the address can reset the password.
func (d decision) requestEmailChange(c *userv1.RequestEmailChange) (decider.Events, error) {
	if err := d.checkRecentAuthentication(c.GetAuthentication()); err != nil {
		return nil, err
	}

	if err := d.checkMailInterval(d.state.GetEmailChange().GetPending()); err != nil {
		return nil, err
	}

	return emit(&userv1.EmailChangeRequested{
		Email:       c.GetEmail(),
		Token:       c.GetToken(),
		ExpiresAt:   d.expiryAfter(c.GetValidFor()),
		Origin:      proto.CloneOf(c.GetOrigin()),
		RequestedAt: d.timestamp,
	})
}

// changeEmail also accepts the token that has already changed the address, and then changes nothing. This lets a client
// retry after it missed the response.
func (d decision) changeEmail(c *userv1.ChangeEmail) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	change := d.state.GetEmailChange()
	if change != nil && change.GetEmail() == d.state.GetEmail() &&
		bytes.Equal(change.GetPending().GetToken(), c.GetToken()) {
		return nil, nil
	}

	if err := d.checkToken(change.GetPending(), c.GetToken()); err != nil {
		return nil, err
	}

	return emit(&userv1.EmailChanged{
		Email:     change.GetEmail(),
		Origin:    proto.CloneOf(c.GetOrigin()),
		ChangedAt: d.timestamp,
	})
}
