//go:build integration || full

package release_test

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// keyTest has the HTTP APIs of both versions, and one command processor at a time.
type keyTest struct {
	*system
	releaseAPI, currentAPI server
}

// checkSpellingsOfKeys upgrades the command processor and rolls it back, behind the APIs of both versions. A retry in
// the spelling of the first attempt is always recognized. The other spelling needs the current processor.
func checkSpellingsOfKeys(t *testing.T, servers harness.Servers, built programs) {
	k := keyTest{system: newSystem(t, servers, built.release)}
	k.must(t, "topology", "apply")
	processor := k.serveRoles(t, built.release, "processor", "command")
	k.releaseAPI = k.serveRoles(t, built.release, "release", "api,identity,project")
	k.program = built.current
	k.must(t, "migrate")
	k.currentAPI = k.serveRoles(t, built.current, "current", "api,identity")
	replaceProcessor := func(program string) {
		processor.Terminate(t)
		processor = k.serveRoles(t, program, "processor", "command")
	}

	sent := k.sendNew(t)
	k.retry(t, sent, sameSpelling, true)
	k.retry(t, k.sendNew(t), otherSpelling, false)
	k.checkLongKey(t)
	k.checkAccounts(t)

	replaceProcessor(built.current)
	sent = append(sent, k.sendNew(t)...)
	k.retry(t, sent, sameSpelling, true)
	k.retry(t, sent, otherSpelling, true)
	k.checkLongKey(t)

	replaceProcessor(built.release)
	k.retry(t, sent, sameSpelling, true)
}

// attempt is an accepted command, and the API to which its retries go.
type attempt struct {
	key     string
	retryAt server
}

func sameSpelling(key string) string { return key }

func otherSpelling(key string) string {
	if bare := strings.Trim(key, `"`); bare != key {
		return bare
	}

	return `"` + key + `"`
}

// sendNew sends a new command for each spelling and each pair of APIs.
func (k keyTest) sendNew(t *testing.T) (sent []attempt) {
	apis := []server{k.releaseAPI, k.currentAPI}
	for _, first := range apis {
		for _, second := range apis {
			for _, key := range []string{rand.Text(), otherSpelling(rand.Text())} {
				require.False(t, k.isReplayed(t, first, key))
				sent = append(sent, attempt{key, second})
			}
		}
	}

	return sent
}

func (k keyTest) retry(t *testing.T, sent []attempt, spell func(string) string, wantReplayed bool) {
	t.Helper()
	for _, first := range sent {
		key := spell(first.key)
		assert.Equal(t, wantReplayed, k.isReplayed(t, first.retryAt, key),
			"%s after %s, through the API of %s", key, first.key, first.retryAt.Name)
	}
}

// isReplayed sends a command that appends an event unless it is recognized as a retry.
func (k keyTest) isReplayed(t *testing.T, api server, key string) bool {
	k.use(api)
	response := k.send(t, http.StatusOK, "guests/ada/note", key, `{"text": "late"}`)
	return gjson.GetBytes(response.Body, "replayed").Bool()
}

// checkLongKey sends a key that fits into a command ID only without its quotes.
func (k keyTest) checkLongKey(t *testing.T) {
	bare := fmt.Sprintf("%064s", rand.Text())
	quoted := otherSpelling(bare)
	assert.False(t, k.isReplayed(t, k.currentAPI, quoted))
	assert.True(t, k.isReplayed(t, k.releaseAPI, bare))
	k.send(t, http.StatusBadRequest, "guests/ada/note", quoted, `{"text": "late"}`)

	k.use(k.currentAPI)
	poll.Eventually(t, harness.Timeout, "the outcome is found by the quoted key", func() error {
		return k.Get(t.Context(), "/v1/guests/ada/commands/"+url.PathEscape(quoted), func([]byte) error { return nil })
	})
}

// checkAccounts repeats logins, each of which would otherwise begin another session.
func (k keyTest) checkAccounts(t *testing.T) {
	ada := k.newUser(t, "ada")
	logIn := func(api server, key string) string {
		body := fmt.Sprintf(`{"email": %q, "password": %q}`, ada.Email, ada.Password)
		k.use(api)
		const anonymous = "Authorization: "
		response := k.Do(t, http.MethodPost, "/v1/auth/login", body, "Idempotency-Key: "+key, anonymous)
		require.Equal(t, http.StatusOK, response.Status, "%s", response)
		return gjson.GetBytes(response.Body, "refreshToken").Str
	}

	for _, apis := range [][2]server{{k.releaseAPI, k.currentAPI}, {k.currentAPI, k.releaseAPI}} {
		for _, key := range []string{rand.Text(), otherSpelling(rand.Text())} {
			assert.Equal(t, logIn(apis[0], key), logIn(apis[1], key), "%s, first at %s", key, apis[0].Name)
		}
	}
}
