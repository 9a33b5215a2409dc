package user_test

import (
	"testing"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
)

func TestRegister(t *testing.T) {
	given(t, nil).WhenCommand(cmd(1, register)).Then(registered...).
		ThenState(&userv1.UserState{
			Status:            userv1.UserStatus_USER_STATUS_ACTIVE,
			Since:             at(1),
			Email:             "email",
			Name:              "name",
			Roles:             []string{"clerk", "customer"},
			RegisteredAt:      at(1),
			Credential:        "first",
			CredentialVersion: 1,
		})
}
