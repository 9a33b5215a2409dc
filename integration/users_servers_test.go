package integration_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/planted"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// identitySystem is a system on real servers that enforces policies, with two processes of identity and two processors.
type identitySystem struct {
	*harness.System
	t          testing.TB
	keys       *harness.Identity
	processors []*harness.Role
	identities []*harness.Role
	others     []*harness.Role
}

func newIdentitySystem(t testing.TB) *identitySystem {
	keys := harness.NewIdentity(t)
	g := &identitySystem{System: harness.OnContainers(t, keys.Settings...), t: t, keys: keys}
	g.others = append(g.others, g.Serve(t, "api,project"))
	for i := range 2 {
		g.processors = append(g.processors, g.Serve(t, "command", "--processor-instance", fmt.Sprint("p", i)))
		g.identities = append(g.identities, g.Serve(t, "identity"))
	}

	for _, r := range g.all() {
		r.AwaitReady(t)
	}

	g.Settings = append(g.Settings, "CQRSFLOW_OPS_URL="+g.identities[0].Ops) // for the commands that manage users
	g.Settings = append(g.Settings, keys.Settings...)
	return g
}

func (g *identitySystem) all() []*harness.Role {
	return append(append(append([]*harness.Role{}, g.processors...), g.identities...), g.others...)
}

func (g *identitySystem) person(name string) *harness.User {
	return &harness.User{
		Email:    name + "@example.org",
		Password: ownPassword,
		Name:     name,
		API:      g.identities[0].API,
		Outbox:   g.keys.Outbox,
	}
}

// failedAttempts returns the number of failed password attempts that are recorded for a user.
func (g *identitySystem) failedAttempts(id string) (n int) {
	g.t.Helper()
	sql, err := g.SQL(g.t.Context())
	if err != nil {
		g.t.Fatal(err)
	}
	defer sql.Close(g.t.Context())
	const failures = `SELECT coalesce((state#>>'{password,failures}')::int, 0) + coalesce(jsonb_array_length(state#>'{password,open}'), 0) FROM users WHERE id = $1`
	if err := sql.QueryRow(g.t.Context(), failures, id).Scan(&n); err != nil {
		g.t.Fatal(err)
	}

	return n
}

// sendConcurrently sends n requests at the same time, alternately to both processes, each from another address. It
// counts the statuses.
func (g *identitySystem) sendConcurrently(n int, path string, body harness.Object) map[int]int {
	g.t.Helper()
	statuses := make([]int, n)
	start := make(chan struct{})
	var all sync.WaitGroup
	for i := range n {
		p := harness.User{API: g.identities[i%2].API, From: fmt.Sprintf("198.51.%d.%d", 100+i/250, 1+i%250)}
		all.Go(func() {
			<-start
			a, err := p.TryRequest(g.t, post, path, body)
			if err != nil {
				g.t.Errorf("a request got no response: %v", err)
			}

			statuses[i] = a.Status
		})
	}

	close(start)
	all.Wait()
	count := map[int]int{}
	for _, status := range statuses {
		count[status]++
	}

	return count
}

// TestUsersOnServers tests the role identity on real servers: a user's whole life cycle, concurrent guesses, outages,
// and that no secret is stored in plain text. It pauses the shared servers, so it must not run in parallel.
func TestUsersOnServers(t *testing.T) {
	g := newIdentitySystem(t)
	w := &userJourney{
		t:        t,
		Target:   g.Target,
		ada:      g.person("planted.ada"),
		other:    g.identities[1].API,
		secrets:  planted.Values{},
		personal: planted.Values{},
	}
	w.Settings = g.Settings
	w.all()
	g.checkConcurrentGuesses()
	g.checkCodeWorksOnce()
	g.checkOutages()
	g.checkNoPlaintextSecrets(w)
}

// checkConcurrentGuesses sends 500 wrong passwords at the same time, through two processes. The processes may verify
// only as many passwords as are allowed before the first delay.
func (g *identitySystem) checkConcurrentGuesses() {
	bob := g.person("planted.bob")
	bob.Register(g.t)
	bob.Login(g.t)
	var me struct{ ID string }
	bob.Must(g.t, 200, get, "/v1/me", nil, &me)
	const n = 500
	began := time.Now()
	statuses := g.sendConcurrently(n, "/v1/auth/login", harness.Object{"email": bob.Email, "password": wrongPassword})
	const free = 4 // failures before the first delay, of a second, which each further one doubles
	limit := free  // and one more for each delay that has passed since
	for left := time.Since(began) - time.Second<<(limit-free); left > 0; left -= time.Second << (limit - free) {
		limit++
	}

	verified := statuses[401]
	if verified+statuses[429]+statuses[503] != n || verified > limit || statuses[503] == 0 && verified < free {
		g.t.Errorf("the statuses are %v; want 401 from %d to %d times, otherwise 429", statuses, free, limit)
	}

	if counted := g.failedAttempts(me.ID); counted > limit || counted < verified {
		g.t.Errorf("%d attempts count, but %d were verified", counted, verified)
	}

	g.t.Logf("%d guesses: %v; the limit was %d", n, statuses, limit)
}

// checkCodeWorksOnce sends one code of the authenticator app 100 times at the same time. The code must work only once.
func (g *identitySystem) checkCodeWorksOnce() {
	eve := g.person("planted.eve")
	eve.Register(g.t)
	eve.Login(g.t)
	eve.Enrol(g.t)
	challenge := eve.Login(g.t).Challenge
	statuses := g.sendConcurrently(100, "/v1/auth/mfa", harness.Object{"challenge": challenge, "code": eve.NextCode()})
	if statuses[200]+statuses[401]+statuses[429]+statuses[503] != 100 || statuses[200] > 1 ||
		statuses[200] == 0 && statuses[503] == 0 {
		g.t.Errorf("the statuses are %v; want 200 once", statuses)
	}

	g.t.Logf("the same code 100 times: %v", statuses)
}

// checkOutages stops the processors, Kafka and PostgreSQL in turn. A login needs only PostgreSQL: without it, the
// response is 503. Afterwards the user can log in, because an outage does not count as a failed attempt.
func (g *identitySystem) checkOutages() {
	t := g.t
	carol := g.person("planted.carol")
	carol.Register(t)
	carol.Login(t)
	var me struct{ ID string }
	carol.Must(t, 200, get, "/v1/me", nil, &me)
	pause := func(s *containers.Server) {
		if err := s.Pause(t.Context()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Unpause(context.Background()) }) // for other tests, if this one fails
	}
	unpause := func(s *containers.Server) {
		if err := s.Unpause(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	kafka := containers.Kafka(t)
	postgres := containers.Postgres(t)
	for _, p := range g.processors {
		if err := p.Kill9(); err != nil {
			t.Fatal(err)
		}
	}

	pause(kafka.Server)
	carol.Access = ""
	carol.Must(t, 200, post, "/v1/auth/login", carol.Credentials(), nil)
	unpause(kafka.Server)
	for _, p := range g.processors {
		p.Start(t)
		p.AwaitReady(t)
	}

	pause(postgres.Server)
	for path, body := range map[string]harness.Object{
		"/v1/auth/login":    carol.Credentials(),
		"/v1/auth/register": {"email": "new@example.org"},
		"/v1/auth/refresh":  {"refreshToken": carol.Refresh},
	} {
		if a := carol.Request(t, post, path, body); a.Status != 503 || a.Code() != "unavailable" ||
			a.Header.Get("Retry-After") == "" || a.Header.Get("Set-Cookie") != "" {
			t.Errorf("%s without PostgreSQL: %s", path, a)
		}
	}

	unpause(postgres.Server)
	carol.Login(t)
	// An attempt that the outage has interrupted is withdrawn in the background.
	poll.Until(t, "the outages count as no failed attempt", func() bool { return g.failedAttempts(me.ID) == 0 })
}

// checkNoPlaintextSecrets stops the processes and searches their logs and metrics, and all stores, for secrets in plain
// text. Most places must contain the user's ID, which proves that the test reads the right data.
func (g *identitySystem) checkNoPlaintextSecrets(w *userJourney) {
	t := g.t
	look := func(where, has string, data []byte) {
		t.Helper()
		found := w.secrets.In(data)
		if where != "PostgreSQL" {
			found = append(found, w.personal.In(data)...)
		}

		for _, what := range found {
			t.Errorf("the %s is in plain text in %s", what, where)
		}

		if has != "" && !bytes.Contains(data, []byte(has)) {
			t.Errorf("%q is not in %s, so the test reads the wrong data", has, where)
		}
	}
	g.Must(t, "publish", "order/o-1", "place",
		`{"customer":"`+w.id+`","lines":[{"sku":"cd","quantity":1,"total":{"amount":"11.77","currency":"USD"}}]}`)
	poll.Eventually(t, harness.Timeout, "search finds the order", func() error {
		if a := g.Do(t, get, "/v1/orders?q="+w.id, ""); !bytes.Contains(a.Body, []byte(w.id)) {
			return fmt.Errorf("%s", a)
		}

		return nil
	})
	for _, r := range g.all() {
		a, err := harness.Request(t.Context(), get, r.Ops+"/metrics", "")
		if err != nil {
			t.Fatal(err)
		}

		look("the metrics of "+r.Name, "cqrsflow", a.Body)
	}

	// The index is filled later than the rows, and no request has waited for it.
	index := g.Servers.Elasticsearch + "/" + g.Prefix + "*"
	poll.Eventually(t, harness.Timeout, "the index has the user's order", func() error {
		if a, err := harness.Request(t.Context(), http.MethodPost, index+"/_refresh",
			""); err != nil || a.Status != http.StatusOK {
			return fmt.Errorf("%v %w", a, err)
		}

		a, err := harness.Request(t.Context(), get, index+"/_search?size=1000&docvalue_fields=id,fields.*", "")
		if err == nil && !bytes.Contains(a.Body, []byte(w.id)) {
			err = fmt.Errorf("it has not: %s", a)
		}

		return err
	})
	for _, r := range g.all() {
		r.Stop(t)
		look("the log of "+r.Name, "", []byte(r.Stdout.String()+r.Stderr.String()))
	}

	look("the logs of identity", w.id, []byte(g.identities[0].Stderr.String()+g.identities[1].Stderr.String()))

	kinds := regexp.MustCompile(`\.(commands|events|outcomes|snapshots)$`)
	for _, kind := range []string{"commands", "events", "outcomes", ""} {
		data, err := planted.Records(t.Context(), []kgo.Opt{kgo.SeedBrokers(g.Brokers), kgo.DisableClientMetrics()},
			func(topic string) bool {
				ours := strings.HasPrefix(topic, g.Prefix+".")
				return ours && strings.TrimPrefix(kinds.FindString(topic), ".") == kind ||
					kind == "" && ours && strings.HasSuffix(topic, ".snapshots")
			})
		if err != nil {
			t.Fatal(err)
		}

		has := w.id
		if kind == "" {
			has = ""
		}

		look("the topics of "+kind, has, data)
	}

	files, entries, err := planted.Stores(g.processors[0].Dir, g.processors[1].Dir)
	if err != nil {
		t.Fatal(err)
	}

	look("the files of the local stores", "", files)
	look("the local stores", w.id, entries)
	sql, err := g.SQL(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer sql.Close(t.Context())
	rows, err := planted.Rows(t.Context(), sql)
	if err != nil {
		t.Fatal(err)
	}

	look("PostgreSQL", w.id, rows)
	found, err := harness.Request(t.Context(), get,
		g.Servers.Elasticsearch+"/"+g.Prefix+"*/_search?size=1000&docvalue_fields=id,fields.*", "")
	if err != nil || found.Status != http.StatusOK {
		t.Fatal(found, err)
	}

	look("Elasticsearch", w.id, found.Body)
}
