//go:build full

package indexing_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/indexing"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

const rolePassword = "seven-lamps"

func urlOfUser(user, hostPort string) string {
	return "http://" + user + ":" + rolePassword + "@" + hostPort
}

// guideRoles returns the roles of the guide by name, and the role "stale", which may not refresh.
func guideRoles(t *testing.T) map[string]json.RawMessage {
	t.Helper()
	guide := docpage.Read(t, "../../../../docs/guides/deploy.md#elasticsearch-and-opensearch")

	_, section, _ := strings.Cut(guide, "On Elasticsearch, give these roles")
	_, block, _ := strings.Cut(section, "```json")
	var roles map[string]json.RawMessage
	require.NoError(t, json.NewDecoder(strings.NewReader(block)).Decode(&roles))
	roles["stale"] = json.RawMessage(strings.Replace(string(roles["api"]), `, "maintenance"`, "", 1))
	return roles
}

// securityFiles returns the files that define a user for each of the guideRoles, and the user "admin".
func securityFiles(t *testing.T) map[string]string {
	t.Helper()
	roles := guideRoles(t)
	roles["admin"] = json.RawMessage(`{"cluster": ["all"], "indices": [{"names": ["*"], "privileges": ["all"]}]}`)
	hash, err := bcrypt.GenerateFromPassword([]byte(rolePassword), bcrypt.DefaultCost)
	require.NoError(t, err)

	files := map[string]string{}
	for name, role := range roles {
		files["roles.yml"] += fmt.Sprintf("%s: %s\n", name, role)
		files["users"] += fmt.Sprintf("%s:%s\n", name, hash)
		files["users_roles"] += fmt.Sprintf("%s:%s\n", name, name)
	}

	return files
}

// startWithRoles returns the address of a node with the securityFiles.
func startWithRoles(t *testing.T) (hostPort string) {
	t.Helper()
	options := []containers.Option{
		containers.Env("xpack.security.enabled", "true"),
		containers.Env("xpack.security.http.ssl.enabled", "false"),
		containers.Ready(func(ctx context.Context, hostPort string) error {
			_, err := connect(t, urlOfUser("project", hostPort)).List(ctx, "")
			return err
		}),
	}
	for name, content := range securityFiles(t) {
		options = append(options, containers.File("/usr/share/elasticsearch/config/"+name, []byte(content)))
	}

	return strings.TrimPrefix(containers.Elasticsearch(t, options...).URL, "http://")
}

// connectWithKey returns a client with a new API key, which has only one of the guideRoles.
func connectWithKey(t *testing.T, hostPort, role string) *elastic.Client {
	t.Helper()
	body := fmt.Sprintf(`{"name": %[1]q, "role_descriptors": {%[1]q: %s}}`, role, guideRoles(t)[role])
	url := urlOfUser("admin", hostPort) + "/_security/api_key"
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	require.NoError(t, err)
	request.Header.Set("Content-Type", "application/json")
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()

	var key struct {
		Encoded string
		Error   json.RawMessage
	}
	require.NoError(t, json.NewDecoder(response.Body).Decode(&key))
	if strings.Contains(string(key.Error), "pattern_capture") {
		t.Skipf("this image cannot store API keys, because it lacks the module analysis-common: %s", key.Error)
	}

	require.NotEmpty(t, key.Encoded, "%s", key.Error)
	client, err := elastic.Connect(elastic.Config{URLs: []string{"http://" + hostPort}, APIKey: key.Encoded})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

func TestTheRolesOfTheGuideSuffice(t *testing.T) {
	hostPort := startWithRoles(t)
	t.Run("users", func(t *testing.T) {
		useRoles(t, func(role string) *elastic.Client { return connect(t, urlOfUser(role, hostPort)) })
	})
	t.Run("API keys", func(t *testing.T) {
		useRoles(t, func(role string) *elastic.Client { return connectWithKey(t, hostPort, role) })
	})
}

// useRoles sends the requests of the roles "project" and "api", and leaves no index behind.
func useRoles(t *testing.T, connectAs func(role string) *elastic.Client) {
	ctx := t.Context()
	project, api := connectAs("project"), connectAs("api")

	require.NoError(t, project.CheckAccess(ctx, true))
	require.NoError(t, api.CheckAccess(ctx, false))
	assert.ErrorIs(t, api.CheckAccess(ctx, true), event.ErrConfig)
	assert.ErrorContains(t, connectAs("stale").CheckAccess(ctx, false), `"maintenance"]`)

	s := newSide(t, pgtest.URL(t), project, searchtest.Sales(t), listing.Options{Search: []string{"lines.name"}})
	s.Put("a", blue("ada"))
	s.Refresh()
	s.Put("b", blue("bea"))
	require.NoError(t, s.Versions.Maintain(ctx))

	// A query with Cqrs-After needs this refresh.
	require.NoError(t, indexing.Index{List: s.List, Client: api}.Refresh(ctx, s.Store.Pool()))

	names, err := api.List(ctx, "")
	require.NoError(t, err)
	require.Len(t, names, 1, "the checks leave no index behind")

	var found struct {
		Hits struct{ Total struct{ Value int } }
	}
	require.NoError(t, api.Search(ctx, names[0], "", []byte("{}"), &found))
	assert.Equal(t, 2, found.Hits.Total.Value)

	count, err := api.CountVisible(ctx, names[0])
	require.NoError(t, err)
	assert.EqualValues(t, 2, count)

	var scanned []string
	require.NoError(t, project.Scan(ctx, names[0], func(ids []string) error {
		scanned = append(scanned, ids...)
		return nil
	}))
	assert.ElementsMatch(t, []string{"a", "b"}, scanned)
	assert.NoError(t, project.Delete(ctx, names[0]))
}
