package user

import (
	"google.golang.org/protobuf/proto"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
)

func (d decision) register(c *userv1.RegisterUser) (decider.Events, error) {
	if d.state.GetStatus() != absent {
		return nil, event.Reject(CodeAlreadyRegistered, "user %s already exists", d.id)
	}

	return emit(&userv1.UserRegistered{
		Email:        c.GetEmail(),
		Name:         c.GetName(),
		Language:     c.GetLanguage(),
		Credential:   c.GetCredential(),
		Roles:        sortedRoles(c.GetRoles()),
		Origin:       proto.CloneOf(c.GetOrigin()),
		RegisteredAt: d.timestamp,
	})
}
