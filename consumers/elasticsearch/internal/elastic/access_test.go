package elastic

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
)

func clientOf(t *testing.T, handle http.HandlerFunc) *Client {
	t.Helper()
	node := httptest.NewServer(handle)
	t.Cleanup(node.Close)
	client, err := Connect(Config{URLs: []string{node.URL}})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

// denying returns the client of a server that denies the requests whose method and path match a pattern.
func denying(t *testing.T, pattern, reason string) *Client {
	t.Helper()
	return clientOf(t, func(w http.ResponseWriter, r *http.Request) {
		index, action, _ := strings.Cut(r.URL.Path[1:], "/")
		switch {
		case regexp.MustCompile(pattern).MatchString(r.Method + " " + r.URL.Path):
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, `{"error":{"type":"security_exception","reason":%q}}`, reason)
		case action == "_settings":
			fmt.Fprintf(w, `{%q:{"settings":{"index":{"uuid":"1"}}}}`, index)
		case action == "_bulk":
			fmt.Fprint(w, `{"errors":false}`)
		case action == "_mget":
			fmt.Fprint(w, `{"docs":[{"found":true}]}`)
		default:
			fmt.Fprint(w, `{}`)
		}
	})
}

func TestADeniedRequestShowsTheRoleOfTheGuide(t *testing.T) {
	guide := docpage.Read(t, "../../../../docs/guides/deploy.md#elasticsearch-and-opensearch")

	reads := []string{"GET .*/_alias$", "/_search$", "/_refresh$"}
	writes := []string{
		"PUT ", "DELETE /cqrsflow", "/_settings$", "/_aliases$", "/_bulk$", "/_mget$",
		"POST /_search/scroll", "DELETE /_search/scroll",
	}
	for reason, roleKey := range map[string]string{
		"action [x] is unauthorized for user [shop]": `"privileges"`,
		"no permissions for [x] and User [shop]":     `"allowed_actions"`,
	} {
		for needsWrite, patterns := range map[bool][]string{false: reads, true: append(writes, reads...)} {
			for _, pattern := range patterns {
				err := denying(t, pattern, reason).CheckAccess(t.Context(), needsWrite)
				require.ErrorIs(t, err, event.ErrConfig, pattern)

				_, role, _ := strings.Cut(err.Error(), "\n")
				assert.Contains(t, role, roleKey)
				assert.Equal(t, needsWrite, strings.Contains(role, `"write"`), role)
				assert.Contains(t, strings.Join(strings.Fields(guide), " "), role)
			}
		}
	}

	assert.NoError(t, denying(t, strings.Join(writes, "|"), "").CheckAccess(t.Context(), false))
	assert.NoError(t, denying(t, "^$", "").CheckAccess(t.Context(), true))
}

func TestAWebServerIsNotASearchServer(t *testing.T) {
	client := clientOf(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") })
	assert.ErrorContains(t, client.CheckAccess(t.Context(), true), "as Elasticsearch or OpenSearch would")
}
