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

// requestEmailChange needs a recent authentication, because whoever has the address can replace the password.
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

// changeEmail also accepts the token that has already changed the address, and changes nothing. This serves clients
// that missed the answer.
func (d decision) changeEmail(c *userv1.ChangeEmail) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	next := d.state.GetEmailChange()
	if next != nil && next.GetEmail() == d.state.GetEmail() && bytes.Equal(next.GetPending().GetToken(), c.GetToken()) {
		return nil, nil
	}

	if err := d.checkToken(next.GetPending(), c.GetToken()); err != nil {
		return nil, err
	}

	return emit(&userv1.EmailChanged{
		Email:     next.GetEmail(),
		Origin:    proto.CloneOf(c.GetOrigin()),
		ChangedAt: d.timestamp,
	})
}
