//go:build integration || full

package identity_test

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Apache's htpasswd and the reference implementation of Argon2 have computed these hashes of importedPassword. The
// password is shorter than new passwords may be, and changes when it is normalised.
const (
	importedPassword = "Cafe\u0301 walrus"
	bcryptHash       = "$2y$04$V8IKXQj9/LC2URugz1q3vOvHJgO.l6g2WaidIBUZZDaRXiCDL6cZ2"
	argon2Hash       = "$argon2i$v=19$m=256,t=3,p=1$c29tZXNhbHQ$OodvZRY3z6F8EA05X2Q4CaZKQXyxGBiYtjL4UWVkv/4"
)

func importLine(email, hash string) object {
	return object{"id": uuid.NewString(), "email": email, "name": "Imported", "passwordHash": hash}
}

// importUsers sends a batch as an operator, and requires the given status.
func (f *fixture) importUsers(status int, users ...object) []identity.ImportResult {
	f.t.Helper()
	body, err := json.Marshal(object{"users": users})
	must(f.t, err)
	r := httptest.NewRequest(http.MethodPost, "/users/import", bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set(jobs.AuthorHeader, "support")
	w := httptest.NewRecorder()
	f.services[0].Operator().ServeHTTP(w, r)
	require.Equal(f.t, status, w.Code, w.Body.String())
	var response identity.ImportResponse
	must(f.t, json.Unmarshal(w.Body.Bytes(), &response))
	return response.Results
}

func TestImportedHashesAreReplacedAtTheFirstLogin(t *testing.T) {
	f := newFixture(t, options{})
	for email, hash := range map[string]string{"b@example.org": bcryptHash, "a@example.org": argon2Hash} {
		line := importLine(email, hash)
		line["language"] = "pt_br"
		id := f.importUsers(200, line)[0].ID
		assert.Equal(t, "UserRegistered", f.kafka.eventTypes(id))
		assert.Equal(t, []string{"customer"}, f.user(id).GetRoles())
		assert.Equal(t, "pt-BR", f.user(id).GetLanguage())

		f.client().login(email, otherPassword).expect(401, "invalid_credentials")
		assert.Contains(t, f.user(id).GetCredential(), hash)
		f.client().login(email, importedPassword).expect(200, "")
		assert.Regexp(t, `^\$argon2id\$`, f.user(id).GetCredential())
		f.client().login(email, importedPassword).expect(200, "")

		outputs := f.log.String() + f.recorded.String() + string(f.kafka.bodies)
		assert.NotContains(t, outputs, hash[len(hash)-20:])
		assert.NotContains(t, outputs, email)
	}

	assert.Contains(t, f.recorded.String(), "support (claimed) user import of 1 users")
}

func TestImportChangesNoAccountAndUndoesNoErasure(t *testing.T) {
	f, _, adaID := newLoggedInFixture(t, options{})
	const bobID = "6f1f0c9e-3b0a-4c56-9d53-0d6f1f3c7a10"
	bob := importLine("bob@example.org", bcryptHash)
	bob["id"] = strings.ToUpper(bobID)
	adaAgain := importLine(strings.ToUpper(ada), bcryptHash)
	adaAgain["roles"] = []string{"admin"}
	before := f.user(adaID).String()

	f.importUsers(422, bob, importLine("eve@example.org", "a plain password"))
	assert.Empty(t, f.user(bobID).GetEmail(), "a batch with an invalid user")

	assert.Equal(t, []identity.ImportResult{{ID: bobID, Status: "created"}, {ID: adaID, Status: "exists"}},
		f.importUsers(200, bob, adaAgain))
	assert.Equal(t, before, f.user(adaID).String())

	bob["email"] = "former@example.org"
	assert.Equal(t, []identity.ImportResult{{ID: bobID, Status: "exists"}}, f.importUsers(200, bob))

	_, err := f.services[0].Forget(t.Context(), bobID)
	must(t, err)
	assert.Equal(t, []identity.ImportResult{{ID: bobID, Status: "erased"}}, f.importUsers(200, bob))
	assert.Empty(t, f.user(bobID).GetEmail())
}

// Without an ID, a later import could not recognize the user.
func TestImportRequiresAnID(t *testing.T) {
	f := newFixture(t, options{})
	line := importLine(ada, bcryptHash)
	delete(line, "id")
	f.importUsers(422, line)
}

// A user who had registered before the import has another ID than the line. The line still stands for that account.
func TestImportRemembersTheAccountOfASkippedLine(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	line := importLine(ada, bcryptHash)
	require.Equal(t, []identity.ImportResult{{ID: id, Status: "exists"}}, f.importUsers(200, line))

	c.post("/v1/me/email", object{"email": newAddress}).expect(202, "")
	c.post("/v1/auth/email/confirm", object{"token": f.nextToken()}).expect(204, "")
	assert.Equal(t, []identity.ImportResult{{ID: id, Status: "exists"}}, f.importUsers(200, line), "another address")

	c.send("DELETE", "/v1/me", nil).expect(200, "")
	assert.Equal(t, []identity.ImportResult{{ID: id, Status: "erased"}}, f.importUsers(200, line))
	f.client().login(ada, importedPassword).expect(401, "invalid_credentials")
}

// slowBcrypt makes the verification of bcrypt hashes take at least slowBcryptTime.
type slowBcrypt struct{ identity.Passwords }

const slowBcryptTime = 200 * time.Millisecond

func (s slowBcrypt) Verify(ctx context.Context, plain secret.Text, hash string) (bool, error) {
	if strings.Contains(hash, "$2y$") {
		_ = backoff.Sleep(ctx, slowBcryptTime)
	}

	return s.Passwords.Verify(ctx, plain, hash)
}

// While a slow hash is stored, a failed login takes at least as long for every address, in every process.
func TestFailedLoginsArePaddedWhileImportedHashesExist(t *testing.T) {
	f := newFixture(t, options{
		instances: 2,
		change:    func(cfg *identity.Config) { cfg.Passwords = slowBcrypt{cfg.Passwords} },
	})
	f.register(ada)
	results := f.importUsers(200, importLine("a@example.org", argon2Hash), importLine("b@example.org", bcryptHash),
		importLine("c@example.org", bcryptHash[:7]+strings.Repeat(".", 53)))
	hashes, err := f.accounts.ImportedHashes(t.Context())
	must(t, err)
	assert.Len(t, hashes, 2, "combinations of algorithm and parameters")

	must(t, f.services[1].UpdatePadding(t.Context()))
	c := f.client()
	c.instance = 1
	for _, email := range []string{"nobody@example.org", ada, "a@example.org", "b@example.org"} {
		start := time.Now()
		c.login(email, otherPassword).expect(401, "invalid_credentials")
		assert.GreaterOrEqual(t, time.Since(start), 2*slowBcryptTime, email)
	}

	for _, result := range results {
		_, err := f.services[0].Forget(t.Context(), result.ID)
		must(t, err)
	}

	hashes, err = f.accounts.ImportedHashes(t.Context())
	must(t, err)
	assert.Empty(t, hashes)
}

// A new process answers no login before it has measured the imported hashes.
func TestLoginsWaitUntilThePaddingIsKnown(t *testing.T) {
	var cfg identity.Config
	f := newFixture(t, options{change: func(first *identity.Config) { cfg = *first }})
	f.importUsers(200, importLine("b@example.org", bcryptHash))
	f.do("6f1f0c9e-3b0a-4c56-9d53-0d6f1f3c7a10", &userv1.RegisterUser{
		Email:      "damaged@example.org",
		Name:       "Damaged",
		Credential: "imported:$2y$99" + bcryptHash[6:],
	})
	cfg.Passwords = slowBcrypt{cfg.Passwords}
	newProcess := func(timeout time.Duration) *client {
		cfg.Timeout = timeout
		service, err := identity.New(cfg)
		must(t, err)
		c := f.client()
		c.instance = len(f.services)
		f.services = append(f.services, service)
		return c
	}
	newProcess(time.Second).login("nobody@example.org", otherPassword).expect(503, "unavailable")

	c := newProcess(time.Minute)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { assert.NoError(t, f.services[c.instance].Run(t.Context())) })
	start := time.Now()
	c.login("nobody@example.org", otherPassword).expect(401, "invalid_credentials")
	assert.GreaterOrEqual(t, time.Since(start), 2*slowBcryptTime)
}
