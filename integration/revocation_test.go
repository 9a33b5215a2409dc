package integration_test

import (
	"net/http"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// A gateway that has just accepted a token rejects it at the very next request, after another process has ended the
// session or has taken a role away.
func TestRevocationReachesOtherProcesses(t *testing.T) {
	t.Parallel()
	keys := harness.NewIdentity(t)
	system := harness.OnContainers(t, keys.Settings...)
	gateway := system.Serve(t, "gateway,api,project")
	identity := system.Serve(t, "identity,command")
	gateway.AwaitReady(t)
	identity.AwaitReady(t)
	system.Settings = append(system.Settings, "CQRSFLOW_OPS_URL="+identity.Ops)
	system.Settings = append(system.Settings, keys.Settings...)

	for name, revoke := range map[string]func(*testing.T, *harness.User){
		"logout": func(t *testing.T, user *harness.User) {
			user.Must(t, http.StatusNoContent, post, "/v1/auth/logout", nil, nil)
		},
		"other-sessions": func(t *testing.T, user *harness.User) {
			user.Login(t)
			user.Must(t, http.StatusNoContent, http.MethodDelete, "/v1/auth/sessions", nil, nil)
		},
		"lock":    func(t *testing.T, user *harness.User) { system.Must(t, "user", "lock", user.Email) },
		"role":    func(t *testing.T, user *harness.User) { system.Must(t, "user", "roles", user.Email) },
		"erasure": func(t *testing.T, user *harness.User) { system.Must(t, "user", "forget", user.Email, "--yes") },
	} {
		t.Run(name, func(t *testing.T) {
			user := &harness.User{Email: name + "@example.org", API: identity.API}
			created := system.Must(t, "user", "create", user.Email, "--name", "Ada", "--roles", "customer", "--json")
			var credentials struct{ Password string }
			harness.Response{Body: []byte(created.Stdout)}.Decode(t, &credentials)
			user.Password = credentials.Password
			user.Login(t)

			client := &harness.User{API: gateway.API, Access: user.Access}
			client.Must(t, http.StatusOK, get, "/v1/orders", nil, nil)
			client.Must(t, http.StatusOK, get, "/v1/orders", nil, nil)
			revoke(t, user)
			client.Must(t, http.StatusUnauthorized, get, "/v1/orders", nil, nil)
		})
	}
}
