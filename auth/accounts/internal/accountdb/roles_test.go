package accountdb_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
)

// Roles reads only some fields of the states, and must decide exactly as Caller does, which reads all of them.
func TestRolesAgreesWithCaller(t *testing.T) {
	t.Parallel()
	const (
		past    = `"2020-01-01T00:00:00.000000001Z"`
		later   = `"2020-01-01T00:00:00.000000002Z"`
		login   = `{"authenticatedAt": ` + past + `}`
		endsAll = `{"sessionsEndedAt": ` + past + `}`
	)
	store, pool := openStore(t, nil)
	for id, tc := range map[string]struct {
		// user and session are merged into the states. A null removes a field.
		user, session string
		want          error
	}{
		"valid":              {`{}`, `{}`, nil},
		"other-roles":        {`{"roles": ["admin", "clerk"]}`, `{}`, nil},
		"no-roles":           {`{"roles": null}`, `{}`, nil},
		"locked":             {`{"status": "USER_STATUS_LOCKED"}`, `{}`, event.ErrNotFound},
		"unknown-user-state": {`{"status": "USER_STATUS_FUTURE"}`, `{}`, event.ErrNotFound},
		"revoked":            {`{}`, `{"status": "SESSION_STATUS_REVOKED"}`, event.ErrNotFound},
		"unknown-state":      {`{}`, `{"status": "SESSION_STATUS_FUTURE"}`, event.ErrNotFound},
		"expired":            {`{}`, `{"expiresAt": ` + past + `}`, event.ErrNotFound},
		"idle":               {`{}`, `{"idleExpiresAt": ` + past + `}`, event.ErrNotFound},
		"no-expiry":          {`{}`, `{"expiresAt": null}`, event.ErrNotFound},
		"all-ended":          {endsAll, login, event.ErrNotFound},
		"login-after-end":    {endsAll, `{"authenticatedAt": ` + later + `}`, nil},
		"kept":               {`{"sessionsEndedAt": ` + past + `, "sessionKept": "kept"}`, login, nil},
		"invalid-time":       {`{"sessionsEndedAt": "soon"}`, `{}`, event.ErrUndecodable},
	} {
		t.Run(id, func(t *testing.T) {
			_, err := store.Users.Do(t.Context(), id, register(id+"@example.org"))
			require.NoError(t, err)
			_, err = store.Sessions.Do(t.Context(), id, start(id))
			require.NoError(t, err)
			_, err = store.Roles(t.Context(), id, id)
			require.NoError(t, err)
			_, err = store.Roles(t.Context(), "another-user", id)
			require.ErrorIs(t, err, event.ErrNotFound)

			for table, change := range map[string]string{"users": tc.user, "sessions": tc.session} {
				_, err = pool.Exec(t.Context(), "UPDATE cqrsflow_accounts."+table+
					" SET state = jsonb_strip_nulls(state || $2::jsonb) WHERE id = $1", id, change)
				require.NoError(t, err)
			}

			user, _, err := store.Caller(t.Context(), id, id)
			require.ErrorIs(t, err, tc.want, "Caller")
			roles, err := store.Roles(t.Context(), id, id)
			require.ErrorIs(t, err, tc.want, "Roles")
			if tc.want == nil {
				assert.ElementsMatch(t, user.GetRoles(), roles)
			}
		})
	}
}
