//go:build integration || full

package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// An operator's commands about users take effect, for the user and in the list.
func administersUsers(d *running) {
	t, dir := d.t, d.dir
	t.Helper()
	const plain = "seven lamps over the quay"
	code, out, errs := runCLI(t, plain+"\n",
		nil, "user", "create", "ada@example.org", "--name", "Ada", "--roles", "clerk", "--password-stdin", "--json",
		"--data", dir)
	var made struct{ ID, Password string }
	if err := json.Unmarshal([]byte(out), &made); code != 0 || err != nil || made.ID == "" || made.Password != "" {
		t.Fatalf("user create: %d, %s%s", code, out, errs)
	}

	if out := d.client(0, "user", "create", "eve@example.org", "--name", "Eve"); !strings.Contains(out, "password") {
		t.Errorf("no password is generated: %s", out)
	}

	if code, _, errs := runCLI(t, plain, nil, "user", "create", "ada@example.org", "--name", "Ada",
		"--password-stdin", "--data", dir); code != 1 || !strings.Contains(errs, made.ID) {
		t.Errorf("an address that is taken: %d, %s", code, errs)
	}

	if code, _, errs := runCLI(t, "", nil, "user", "create", "bob", "--name", "Bob", "--data", dir); code != 1 ||
		!strings.Contains(errs, "email must be an e-mail address") {
		t.Errorf("an invalid address: %d, %s", code, errs)
	}

	if code, _, errs := runCLI(t, "short", nil, "user", "create", "bob@example.org", "--name", "Bob",
		"--password-stdin", "--data", dir); code != 1 || strings.Contains(errs, "password the password") {
		t.Errorf("a password that is too short: %d, %s", code, errs)
	}

	shown := func(want string) func() bool {
		return func() bool {
			var users []struct {
				ID, Email, Status, Reason string
				Roles                     []string
			}
			if err := json.Unmarshal([]byte(d.client(0, "user", "list", "--json")), &users); err != nil {
				t.Fatal(err)
			}

			for _, u := range users {
				if u.ID == made.ID {
					return u.Email+" "+u.Status+" "+u.Reason+" "+strings.Join(u.Roles, ",") == want
				}
			}

			return false
		}
	}
	login := func() int {
		resp, err := http.Post(d.file().Server+"/v1/auth/login",
			"application/json", strings.NewReader(`{"email":"ada@example.org","password":"`+plain+`"}`))
		if err != nil {
			t.Fatal(err)
		}

		_ = resp.Body.Close()
		return resp.StatusCode
	}
	poll.Within(t, time.Minute, "the user is in the list", shown("ada@example.org active  clerk"))
	poll.Within(t, time.Minute, "the user logs in", func() bool { return login() == 200 })
	if out := d.client(0, "user", "list"); !strings.Contains(out, "ada@example.org") ||
		!strings.Contains(out, "admin@example.com") {
		t.Errorf("user list: %s", out)
	}

	d.client(0, "user", "roles", made.ID, "customer", "auditor")
	poll.Within(t, time.Minute, "the roles are in the list", shown("ada@example.org active  auditor,customer"))
	d.client(1, "user", "roles", made.ID, "king")
	d.client(0, "user", "lock", made.ID, "--reason", "reported_stolen")
	if status := login(); status != 429 {
		t.Errorf("a locked user logs in: %d", status)
	}

	poll.Within(t, time.Minute, "the lock is in the list",
		shown("ada@example.org locked reported_stolen auditor,customer"))
	d.client(0, "user", "unlock", "Ada@example.org") // users who need help do not know their ID
	if code, _, errs := runCLI(t, "", nil, "user", "unlock", "nobody@example.org", "--data", dir); code != 1 ||
		!strings.Contains(errs, "no user with the address nobody@example.org") {
		t.Errorf("an unknown address: %d, %s", code, errs)
	}

	if status := login(); status != 200 {
		t.Errorf("an unlocked user cannot log in: %d", status)
	}

	if code, _, errs := runCLI(t, "", nil, "user", "reset-factor", "ada@example.org", "--data", dir); code != 1 ||
		!strings.Contains(errs, "no second factor") {
		t.Errorf("a user without a second factor: %d, %s", code, errs)
	}

	d.client(2, "user", "forget", made.ID)
	var receipt struct {
		User     string
		ErasedAt time.Time
		Again    bool
	}
	if err := json.Unmarshal([]byte(d.client(0, "user", "forget", made.ID, "--yes", "--json")), &receipt); err != nil ||
		receipt.User != made.ID ||
		receipt.ErasedAt.IsZero() || receipt.Again {
		t.Errorf("the receipt is %+v, %v", receipt, err)
	}

	if status := login(); status != 401 {
		t.Errorf("an erased user logs in: %d", status)
	}

	if out := d.client(0, "user", "list"); strings.Contains(out, made.ID) || strings.Contains(out, "ada@example.org") {
		t.Errorf("an erased user is in the list: %s", out)
	}

	importsUsers(d)
	d.client(1, "user", "lock", "nobody-here")
	d.client(2, "user", "lock", "no body")

	// All of this requires the operator's token.
	for _, path := range []string{"/users", "/users/" + made.ID + "/forget"} {
		resp, err := http.Post(d.file().Ops+path, "application/json", strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}

		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusUnauthorized {
			t.Errorf("%s without the token: %s", path, resp.Status)
		}
	}
}

// An import of several batches completes an earlier, partial import. A file with an invalid line changes nothing.
func importsUsers(d *running) {
	t := d.t
	t.Helper()
	const hash = "$2y$04$V8IKXQj9/LC2URugz1q3vOvHJgO.l6g2WaidIBUZZDaRXiCDL6cZ2"
	var lines []string
	for i := range 210 {
		lines = append(lines, fmt.Sprintf(`{"id": "00000000-0000-4000-8000-%012d", "email": "u%[1]d@example.org", `+
			`"name": "U", "passwordHash": %q}`, i, hash))
	}

	run := func(input string) (int, string, string) {
		return runCLI(t, input, nil, "user", "import", "-", "--data", d.dir)
	}
	code, _, errs := run(strings.Join(lines, "\n") + "\n{}")
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, "line 211: ")

	_, out, errs := run(lines[0])
	assert.Regexp(t, `created +1\n`, out, errs)
	_, out, errs = run(strings.Join(lines, "\n"))
	assert.Regexp(t, `created +209\n.*exists +1\n`, out, errs)
}
