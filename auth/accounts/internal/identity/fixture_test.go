//go:build integration || full

package identity_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/password"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/totp"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/user"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

func TestMain(m *testing.M) {
	password.Default = password.Params{Time: 1, Memory: 64, Threads: 1} // the package password tests real ones
	pgtest.Main(m)
}

// options configure a fixture. The zero value starts one instance of the service.
type options struct {
	instances int
	// exclusive means that the test needs the whole machine. All other tests run in parallel, because they mostly wait.
	exclusive bool
	// change modifies the configuration of an instance.
	change func(*identity.Config)
	// network connects the instances to PostgreSQL. Nil means a network that never fails.
	network *faultyNetwork
	// tracer observes the queries of the instances.
	tracer pgx.QueryTracer
	// policies are added to the built-in ones.
	policies string
}

// fixture is the identity service with its dependencies: PostgreSQL and a fake Kafka. Its clock moves only when a test
// calls advance.
type fixture struct {
	t        testing.TB
	services []*identity.Service
	accounts *accountdb.Store
	pool     *pgxpool.Pool
	kafka    *fakeKafka
	log      *logBuffer
	recorded recorder
	// notices receives the mails that notify owners of changes. mails receives all other mails.
	mails, notices chan mail.Message
	verifier       *token.Verifier
	clockOffset    atomic.Int64
	// stop ends the background work of all instances, as when their processes stop.
	stop func()
}

// startTime is the initial time of a fixture's clock. It is in whole seconds, like the times in access tokens.
var startTime = time.Now().UTC().Truncate(time.Second)

func (f *fixture) now() time.Time { return startTime.Add(time.Duration(f.clockOffset.Load())) }

func (f *fixture) advance(d time.Duration) { f.clockOffset.Add(int64(d)) }

// logBuffer collects log output. It is safe for concurrent use.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// fakeKafka replaces Kafka and the processor. It decides the commands of the user aggregate in memory.
type fakeKafka struct {
	mu     sync.Mutex
	users  map[event.StreamID][]proto.Message
	known  map[string]string // bodies by command ID
	bodies []byte
	down   bool
}

func (k *fakeKafka) Do(
	_ context.Context,
	c wire.Command,
	aggregate, contentType string,
	body []byte,
) (wire.Outcome, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.down {
		return wire.Outcome{}, fmt.Errorf("%w: down", event.ErrUnavailable)
	}

	if known, ok := k.known[c.ID]; ok && known != string(body) {
		return wire.Outcome{Kind: event.Invalid, Code: "command_id_reused"}, nil
	} else if ok {
		return wire.Outcome{Kind: event.Accepted}, nil
	}

	k.known[c.ID] = string(body)
	k.bodies = append(append(k.bodies, body...), c.ID+" "+string(c.Stream)+"\n"...)
	m, err := aggregates.MustTypeOf(user.Aggregate).Codec.DecodeCommand(c.Type, contentType, body)
	if err != nil || aggregate != user.Name {
		return wire.Outcome{}, fmt.Errorf("%s of %s: %w", c.Type, aggregate, err)
	}

	events, err := decidertest.Decide(user.Aggregate, decidertest.Command{
		CommandInfo: decider.CommandInfo(aggregates.HandlerCommandOf(&c)),
		Body:        m.(proto.Message),
	}, user.Aggregate.Fold(k.users[c.Stream]...))
	k.users[c.Stream] = append(k.users[c.Stream], events...)
	return wire.Outcome{Kind: event.Accepted}, err
}

// eventTypes returns the types of a user's events, separated by spaces.
func (k *fakeKafka) eventTypes(id string) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	var out []string
	for _, e := range k.users[event.StreamID(id)] {
		out = append(out, string(e.ProtoReflect().Descriptor().Name()))
	}

	return strings.Join(out, " ")
}

func (k *fakeKafka) setDown(down bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.down = down
}

// migrated has the tables that the tests begin with.
var migrated pgtest.Template

func newFixture(t *testing.T, o options) *fixture {
	t.Helper()
	if !o.exclusive {
		t.Parallel()
	}

	f := &fixture{
		t:       t,
		log:     &logBuffer{},
		kafka:   &fakeKafka{users: map[event.StreamID][]proto.Message{}, known: map[string]string{}},
		mails:   make(chan mail.Message, 1000),
		notices: make(chan mail.Message, 1000),
	}
	logger := slog.New(slog.NewJSONHandler(f.log, nil))
	database := migrated.URL(t, func(url string) error {
		return accountdb.Migrate(t.Context(), pg.Database{URL: url}, "")
	})
	pc, err := accountdb.PoolConfig(pg.Database{URL: database})
	must(t, err)
	f.pool, err = pgxpool.NewWithConfig(t.Context(), pc.Copy())
	must(t, err)
	t.Cleanup(f.pool.Close)
	pc.ConnConfig.Tracer = o.tracer
	if o.network != nil {
		pc.ConnConfig.DialFunc = o.network.dial
	}

	pool, err := pgxpool.NewWithConfig(t.Context(), pc)
	must(t, err)
	t.Cleanup(pool.Close)
	f.accounts = accountdb.New(f.pool, "", f.now)

	folder := t.TempDir()
	must(t, token.EnsureKey(folder, "dev"))
	keys, err := token.OpenFolder(folder, logger)
	must(t, err)
	issuer, err := token.NewIssuer(token.IssuerConfig{Issuer: "https://id.example", Audience: "shop", Keys: keys.Keys})
	must(t, err)
	f.verifier, err = token.NewVerifier(token.VerifierConfig{
		Issuer:   "https://id.example",
		Audience: "shop",
		Keys:     keys,
		Now:      f.now,
	})
	must(t, err)
	gate, err := authn.New(authn.Config{
		Verifiers: []authn.Verifier{identity.Verifier{Tokens: f.verifier, Sessions: f.accounts}},
		Operator:  secret.Of(operatorToken),
		Service:   "mailer",
	})
	must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	for range max(1, o.instances) {
		cfg := identity.Config{
			Accounts:  accountdb.New(pool, "", f.now),
			Commands:  f.kafka,
			Recorder:  &f.recorded,
			Mailer:    f,
			Issuer:    issuer,
			Verifier:  f.verifier,
			Keys:      keys.Keys,
			Secrets:   key("identity"),
			PublicURL: "https://shop.example",
			Now:       f.now,
			Logger:    logger,
			Access:    policies(t, o.policies),
			Authenticate: func(r *http.Request) (context.Context, error) {
				c, err := gate.Authenticate(r.Context(), r)
				return principal.NewContext(r.Context(), c.Principal), err
			},
		}
		cfg.Passwords, err = password.NewPool(password.Config{Queue: 1000})
		must(t, err)
		cfg.Templates, err = mail.NewTemplates(mail.TemplatesConfig{Product: "cqrsflow"})
		must(t, err)
		if o.change != nil {
			o.change(&cfg)
		}

		s, err := identity.New(cfg)
		must(t, err)
		f.services = append(f.services, s)
		serving.Go(func() {
			if err := s.Run(ctx); err != nil {
				t.Errorf("identity: %v", err)
			}

			s.Wait()
		})
	}
	f.stop = func() { cancel(); serving.Wait() }
	t.Cleanup(f.stop) // runs first
	return f
}

// operatorToken identifies the service "mailer".
const operatorToken = "the token of a service"

// policies returns the built-in policies together with the policies in more.
func policies(t testing.TB, more string) *policy.Set {
	t.Helper()
	users := new(*shoptest.Named("user"))
	users.Relations = []aggregates.Relation{{Name: aggregates.Owner, ByID: true}}
	words, err := policy.NewVocabulary(append(shoptest.Types(), users), policy.ReadModel{Name: "daily_sales"})
	must(t, err)
	set, err := policy.Parse(words, append(policy.Defaults(), policy.Source{Name: "more.cedar", Text: []byte(more)}))
	must(t, err)
	return set
}

// key returns a key with the given ID. The same ID always gives the same key.
func key(id string) secret.Keys {
	k, err := secret.ParseKeys(id + ":" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat(id[:1], 32))))
	if err != nil {
		panic(err)
	}

	return k
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Send implements mail.Mailer.
func (f *fixture) Send(_ context.Context, m mail.Message) error {
	if strings.HasPrefix(m.Subject, "Your account") {
		f.notices <- m
	} else {
		f.mails <- m
	}

	return nil
}

// mail returns the next mail that is not a notice.
func (f *fixture) mail() mail.Message {
	f.t.Helper()
	return f.nextMail(f.mails)
}

func (f *fixture) nextMail(mails chan mail.Message) mail.Message {
	f.t.Helper()
	select {
	case m := <-mails:
		return m
	case <-time.After(time.Minute):
		f.t.Fatalf("no mail\n%s", f.log)
		return mail.Message{}
	}
}

var tokenPattern = regexp.MustCompile(`#token=(\S+)`)

// nextToken returns the token in the next mail.
func (f *fixture) nextToken() string {
	f.t.Helper()
	return tokenIn(f.t, f.mail())
}

func tokenIn(t testing.TB, m mail.Message) string {
	t.Helper()
	found := tokenPattern.FindStringSubmatch(m.Text.Reveal())
	if found == nil {
		t.Fatalf("the mail %q contains no link", m.Subject)
	}

	return found[1]
}

// do applies a command directly to a user, without HTTP.
func (f *fixture) do(id string, body proto.Message) {
	f.t.Helper()
	_, err := f.accounts.Users.Do(f.t.Context(), id, body)
	must(f.t, err)
}

// settle waits for the tasks that follow the responses so far.
func (f *fixture) settle() {
	for _, s := range f.services {
		s.Wait()
	}
}

// user waits for all background tasks, and then returns the state of a user.
func (f *fixture) user(id string) *userv1.UserState {
	f.t.Helper()
	f.settle()
	row, err := f.accounts.Users.Get(f.t.Context(), id)
	must(f.t, err)
	return row.State
}

// verify checks an access token like a gateway.
func (f *fixture) verify(access string) (token.Claims, error) {
	return f.verifier.Verify(f.t.Context(), secret.Of(access))
}

// client sends requests from one address to one of the instances, and keeps cookies.
type client struct {
	fixture  *fixture
	instance int
	source   string
	cookies  []*http.Cookie
	header   http.Header
	access   string
	refresh  string
}

func (f *fixture) client() *client {
	return &client{fixture: f, source: "192.0.2.1:1234", header: http.Header{}}
}

// response is a recorded HTTP response.
type response struct {
	t      testing.TB
	status int
	header http.Header
	text   string
	body   map[string]any
}

func (c *client) send(method, path string, body any) response {
	c.fixture.t.Helper()
	var b []byte
	switch body := body.(type) {
	case nil:
	case string:
		b = []byte(body)
	default:
		var err error
		b, err = json.Marshal(body)
		must(c.fixture.t, err)
	}

	r := httptest.NewRequestWithContext(context.WithValue(c.fixture.t.Context(), beforeResponse{}, true), method, path,
		bytes.NewReader(b))
	r.RemoteAddr = c.source
	maps.Copy(r.Header, c.header)

	if body != nil {
		r.Header.Set("Content-Type", "application/json")
	}
	if c.access != "" {
		r.Header.Set("Authorization", "Bearer "+c.access)
	}

	for _, cookie := range c.cookies {
		r.AddCookie(cookie)
	}

	w := httptest.NewRecorder()
	c.fixture.services[c.instance].ServeHTTP(w, r)
	a := response{t: c.fixture.t, status: w.Code, header: w.Header(), text: w.Body.String()}
	_ = json.Unmarshal(w.Body.Bytes(), &a.body) // a 204 has none
	if cookies := w.Result().Cookies(); len(cookies) > 0 {
		c.cookies = cookies
	}

	return a
}

func (c *client) post(path string, body any) response { return c.send(http.MethodPost, path, body) }
func (c *client) get(path string) response            { return c.send(http.MethodGet, path, nil) }

// expect fails the test unless the response has the status and the problem code. An empty code means no problem.
func (r response) expect(status int, code string) response {
	r.t.Helper()
	got, _ := r.body["code"].(string)
	if r.status != status || got != code {
		r.t.Fatalf("the response is %d %s, want %d %s", r.status, r.text, status, code)
	}

	return r
}

func (r response) str(field string) string {
	r.t.Helper()
	s, ok := r.body[field].(string)
	if !ok {
		r.t.Fatalf("the field %s is missing in %s", field, r.text)
	}

	return s
}

type object = map[string]any

const (
	goodPassword  = "seven lamps over the quay"
	otherPassword = "nine bells under the pier"
)

// register registers a user and confirms the address.
func (f *fixture) register(email string) {
	f.t.Helper()
	c := f.client()
	c.post("/v1/auth/register", object{"email": email}).expect(202, "")
	c.post("/v1/auth/confirm", object{"token": f.nextToken(), "name": "Ada", "password": goodPassword}).expect(204, "")
}

// login logs in and stores the tokens in the client.
func (c *client) login(email, plain string) response {
	c.fixture.t.Helper()
	c.access = ""
	a := c.post("/v1/auth/login", object{"email": email, "password": plain})
	c.storeTokens(a)
	return a
}

func (c *client) storeTokens(r response) {
	if access, ok := r.body["accessToken"].(string); ok {
		c.access = access
		c.refresh = r.str("refreshToken")
	}
}

// enrol sets up a second factor. It returns the seed and the recovery codes.
func (c *client) enrol() (seed totp.Seed, recovery []string) {
	c.fixture.t.Helper()
	text := c.post("/v1/auth/mfa/totp", object{}).expect(200, "").str("secret")
	seed = seedOf(c.fixture.t, text)
	a := c.post("/v1/auth/mfa/totp/activate", object{"code": totp.Code(seed, c.fixture.now())}).expect(200, "")
	for _, code := range a.body["recoveryCodes"].([]any) {
		recovery = append(recovery, code.(string))
	}

	return seed, recovery
}
