package service

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

func TestQuotasAcrossTenants(t *testing.T) {
	keyIn := func(tenant string, caller principal.Principal) string {
		caller.Tenant = tenant
		return quotaKey(principal.NewContext(t.Context(), caller))
	}

	t.Run("anonymous callers get no further quota by selecting another tenant", func(t *testing.T) {
		require.Equal(t, keyIn("acme", principal.Principal{}), keyIn("invented", principal.Principal{}))
	})

	t.Run("users with the same ID have separate quotas", func(t *testing.T) {
		ada := principal.Principal{Kind: principal.User, ID: "ada"}
		require.NotEqual(t, keyIn("acme", ada), keyIn("other", ada))
	})
}
