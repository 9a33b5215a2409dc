//go:build integration || full

package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestOperationsHaveAuthors(t *testing.T) {
	d := newHotelDev(t)
	d.use(d.hotelWithUsers(cqrsflow.Aggregate(hotel.Bookings, cqrsflow.List()), gateway.Part())...)
	d.start()
	d.expect(t, 0, book("good"), "accepted")
	d.expect(t, 0, `publish booking/bad book {"guestId":"bad","priceCents":-1}`, "accepted")
	id := d.awaitDeadJob(t, "greet", "booking/bad")
	assertLatest := func(t *testing.T, pattern string) {
		t.Helper()
		assert.Regexp(t, pattern, d.expect(t, 0, "operations --limit 1", ""))
	}

	t.Run("the shared token needs a name", func(t *testing.T) {
		before := d.expect(t, 0, "operations", "")
		for _, line := range []string{
			"jobs retry " + id, "consumer pause greet", "projection rebuild bookings", "projection cancel bookings",
			"projection rollback bookings", "projection drop bookings --version 1",
			"user create eve@example.org --name Eve", "personal-data erase good --yes",
		} {
			d.expect(t, 1, line, "--by", "CQRSFLOW_OPS_URL="+d.file().Ops, "CQRSFLOW_TOKEN="+d.file().Token)
		}

		d.expect(t, 2, book("unnamed"), "--by", "CQRSFLOW_TOKEN="+d.file().Token)
		assert.Equal(t, before, d.expect(t, 0, "operations", ""))
	})
	t.Run("a failure is recorded", func(t *testing.T) {
		d.expect(t, 1, "projection cancel bookings", "")
		assertLatest(t, "projection cancel .* has failed")
	})
	t.Run("dev knows the local user", func(t *testing.T) {
		d.expect(t, 0, "projection rebuild bookings --no-wait", "")
		assertLatest(t, regexp.QuoteMeta(cmdline.LocalUser())+` \(claimed\) +projection rebuild +bookings`)
	})
	t.Run("the gateway passes the name and a large body", func(t *testing.T) {
		body := fmt.Sprintf(`{"jobs":[{"id":%q}]}`, id) + strings.Repeat(" ", 2<<20)
		header := http.Header{"Authorization": {"Bearer " + d.file().Token}, jobs.AuthorHeader: {"on-call"}}
		api := cmdline.Client{Base: d.file().Server}
		require.NoError(t, api.Send(t.Context(), "POST", "/v1/pipeline/jobs/retry", nil, header, []byte(body), nil))
		assertLatest(t, `on-call \(claimed\) +jobs retry +greet +1 job`)
		d.expect(t, 0, "operations --stream booking/bad", "jobs retry")
		d.expect(t, 0, "operations --stream booking/good", "no operations")
	})
	t.Run("a command by hand", func(t *testing.T) {
		d.expect(t, 0, book("other")+" --by on-call --id settled", "accepted")
		assertLatest(t, `on-call \(claimed\) +publish .* settled`)
	})
	t.Run("users and personal data", func(t *testing.T) {
		for _, line := range []string{
			"user create eve@example.org --name Eve", "user roles eve@example.org clerk",
			"user lock eve@example.org --reason stolen", "user unlock eve@example.org",
			"user forget eve@example.org --yes", "personal-data erase other --yes", "personal-data rotate",
		} {
			d.expect(t, 0, line+" --by support", "")
			assertLatest(t, `support \(claimed\) +`+strings.Join(strings.Fields(line)[:2], " "))
		}

		assert.NotContains(t, d.expect(t, 0, "operations", ""), "eve@")
	})
	t.Run("a logged-in user", func(t *testing.T) {
		home := logInAsAdmin(t, d)
		plan := filepath.Join(t.TempDir(), "plan.json")
		d.awaitOutput(t, "jobs redo greet --stream booking/good --out "+plan, "The plan has 1 job")
		d.expect(t, 0, "jobs redo --plan "+plan, "1 job will be redone", home)
		assertLatest(t, `user:\S+ +jobs redo`)

		d.expect(t, 0, "consumer pause greet --reason outage", "by user:", home)
		d.expect(t, 0, "jobs drop --reason settled "+id, "1 job dropped", home)
		assertLatest(t, `user:\S+ +jobs drop +greet +1 job +settled`)
		d.expect(t, 0, "jobs show "+id, "settled", home)
		d.expect(t, 0, "consumer resume greet", "no longer paused", home)
		d.expect(t, 0, "logout", "Logged out", home)
	})
}

// logInAsAdmin creates a user, and returns the environment variable with which subcommands find the user's login.
func logInAsAdmin(t *testing.T, d *hotelDev) string {
	t.Helper()
	var created struct{ Password string }
	out := d.expect(t, 0, "user create ops@example.org --name Operator --roles admin --json", "")
	require.NoError(t, json.Unmarshal([]byte(out), &created))

	home := "HOME=" + t.TempDir()
	environ := []string{home, "CQRSFLOW_SERVER=" + d.file().Server}
	poll.Until(t, "the user can log in", func() bool {
		code, _, _ := runCLI(t, created.Password, environ, "login", "ops@example.org")
		return code == 0
	})
	return home
}
