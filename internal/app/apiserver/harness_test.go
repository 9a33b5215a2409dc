package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/account"
	"github.com/cqrsflow/cqrsflow/query"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

var start = time.Date(2026, 1, 31, 12, 0, 0, 123456000, time.UTC)

func types(t testing.TB) []*aggregates.Type {
	t.Helper()
	o, err := aggregates.TypeOf(order.Aggregate)
	if err != nil {
		t.Fatal(err)
	}

	c, err := aggregates.TypeOf(customer.Aggregate)
	if err != nil {
		t.Fatal(err)
	}

	// An aggregate for which this package has no code of its own.
	a, err := aggregates.TypeOf(account.Aggregate.With(decider.Handle(account.Deposit)))
	if err != nil {
		t.Fatal(err)
	}

	return []*aggregates.Type{o, c, a}
}

// processor decides commands in memory, as far as the tests of responses need it.
type processor struct {
	types map[string]*aggregates.Type
	// override, if set, provides the outcome instead.
	override func(c wire.Command, aggregate, contentType string, body []byte) (wire.Outcome, error)
	// backlog, if set, returns how long the outcome of a command would take.
	backlog func(*wire.Command) time.Duration
	// sent is the only command in the log, at an offset.
	sent *struct {
		transport.Sent
		at int64
	}
	// follow are the outcomes that follow from each accepted command.
	follow []wire.Outcome

	mu struct {
		sync.Mutex
		offset    int64
		streams   map[string]aggregates.Snapshot
		known     map[string]wire.Outcome
		published []wire.Command
	}
}

func newProcessor(all []*aggregates.Type) *processor {
	p := &processor{types: map[string]*aggregates.Type{}}
	for _, t := range all {
		p.types[t.Name] = t
	}

	p.mu.streams = map[string]aggregates.Snapshot{}
	p.mu.known = map[string]wire.Outcome{}
	return p
}

func (p *processor) Admit(_ context.Context, c *wire.Command, wait time.Duration, _ int64) error {
	return p.CheckBacklog(c, wait)
}

func (p *processor) CheckBacklog(c *wire.Command, wait time.Duration) error {
	if p.backlog == nil {
		return nil
	}

	if expected := p.backlog(c); expected > wait {
		return &transport.OverloadError{Excess: expected - wait}
	}

	return nil
}

func (p *processor) Publish(
	ctx context.Context,
	c wire.Command,
	aggregate, contentType string,
	body []byte,
) (transport.Receipt, error) {
	_, err := p.Do(ctx, c, aggregate, contentType, body)
	return transport.Receipt{CommandID: c.ID}, err
}

func (p *processor) Enqueue(
	ctx context.Context,
	c wire.Command,
	aggregate, contentType string,
	body []byte,
	done func(wire.Outcome, error),
) error {
	o, err := p.Do(ctx, c, aggregate, contentType, body)
	go done(o, err)
	return nil
}

func (p *processor) Sent(_ context.Context, o wire.Outcome) (*transport.Sent, error) {
	if p.sent == nil || o.CommandOffset != p.sent.at {
		return nil, event.ErrNotFound
	}

	return &p.sent.Sent, nil
}

func (p *processor) Do(
	_ context.Context,
	c wire.Command,
	aggregate, contentType string,
	body []byte,
) (wire.Outcome, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.published = append(p.mu.published, c)
	if p.override != nil {
		return p.override(c, aggregate, contentType, body)
	}

	t := p.types[aggregate]
	p.mu.offset++
	o := wire.Outcome{
		Aggregate:     aggregate,
		Stream:        c.Stream,
		CommandID:     c.ID,
		Kind:          event.Accepted,
		CommandOffset: p.mu.offset,
	}
	key := aggregate + "/" + string(c.Stream)
	s, ok := p.mu.streams[key]
	if !ok {
		s = t.EmptySnapshot()
	}

	decoded, err := t.Codec.DecodeCommand(c.Type, contentType, body)
	if err != nil {
		return o, err
	}

	if fields := t.Codec.ValidateCommand(decoded); len(fields) > 0 {
		o.Kind = event.Invalid
		o.Code = "invalid_command"
		o.Message = "the command breaks the rules of its schema"
		o.Fields = fields
		return o, nil
	}

	if first, ok := p.mu.known[key+"/"+c.ID]; ok {
		o = first
		o.Replayed = true
	} else if c.ExpectedVersion != nil && *c.ExpectedVersion != s.Version {
		o.Kind = event.Conflict
		o.Code = "version_conflict"
		o.Message = "expected another version"
	} else if s, err = p.decide(t, c, decoded, s, &o); err != nil {
		return o, err
	}

	p.mu.streams[key] = s
	o.Version = s.Version
	if s.Version > 0 && c.ReturnState {
		o.State, err = t.Codec.EncodeState(nil, s.State)
	}
	if o.Kind == event.Accepted {
		p.mu.known[key+"/"+c.ID] = o
	}

	return o, err
}

// Await returns the outcomes in follow, like a publisher that finds them.
func (p *processor) Await(
	ctx context.Context,
	c wire.Command,
	aggregate, contentType string,
	body []byte,
	u transport.Until,
) (first, last wire.Outcome, err error) {
	if first, err = p.Do(ctx, c, aggregate, contentType, body); err != nil || first.Kind != event.Accepted {
		return first, last, err
	}

	for _, o := range p.follow {
		if u.Visible(ctx, o) {
			return first, o, nil
		}
	}

	return first, last, event.ErrOutcomeUnknown
}

func (p *processor) decide(
	t *aggregates.Type,
	c wire.Command,
	body any,
	s aggregates.Snapshot,
	o *wire.Outcome,
) (aggregates.Snapshot, error) {
	c.Time, c.RecordedTime = start, start
	events, err := t.Decide(c, body, s.State)
	if rejection, ok := errors.AsType[*event.Rejection](err); ok {
		o.Kind = event.Rejected
		o.Code = rejection.Code
		o.Message = rejection.Message
		return s, nil
	} else if err != nil {
		return s, err
	}

	for _, e := range events {
		typ, _, _, err := t.Codec.EncodeEvent(nil, e)
		if err != nil {
			return s, err
		}

		s.State = t.Evolve(s.State, e)
		s.Version = s.Version + 1
		o.Events = append(o.Events, event.Ref{Type: typ, Version: s.Version})
	}

	o.Position = event.Position{Aggregate: t.Name, Partition: 3, Offset: p.mu.offset}
	return s, nil
}

// readModel is a read model whose progress a test sets.
type readModel struct {
	through   []event.Position
	err       error
	requested []event.Position
	within    time.Duration
}

func (m *readModel) Wait(ctx context.Context, after []event.Position) ([]event.Position, error) {
	m.requested = after
	if deadline, ok := ctx.Deadline(); ok {
		m.within = time.Until(deadline)
	}

	return m.through, m.err
}

// rows is a list that a test fills.
type rows struct {
	model readstore.Model
	// indexed is set if another read model finds words.
	indexed bool
	one     map[event.StreamID]readstore.State
	owner   string // of all of them
	found   readstore.Found
	err     error
	// filter and requested are the latest requests.
	filter    readstore.StateFilter
	requested string
}

func (r *rows) Model() readstore.Model { return r.model }

func (r *rows) SearchModel() readstore.Model {
	m := r.model
	if r.indexed {
		m.Name += "_search"
	}

	return m
}

func (*rows) SearchProgress(*readstore.Waiter) readstore.Progress { return nil }

func (r *rows) Get(_ context.Context, id event.StreamID, scope policy.Scope) (readstore.State, error) {
	r.requested = scope.User
	if s, ok := r.one[id]; ok && scope.Contains(aggregates.Members{"owner": {r.owner}}) || r.err != nil {
		return s, r.err
	}

	return readstore.State{}, event.ErrNotFound
}

func (r *rows) List(_ context.Context, f readstore.StateFilter) (readstore.Found, error) {
	r.filter = f
	return r.found, r.err
}

func (*rows) StaleRows(context.Context, readstore.StateFilter) ([]readstore.StaleRow, error) {
	return nil, nil
}

// listOf returns the list of a type.
func listOf(t testing.TB, typ *aggregates.Type, o listing.Options, r *rows) queryserver.List {
	t.Helper()
	c, err := listing.New(typ, o)
	if err != nil {
		t.Fatal(err)
	}

	r.model = readstore.Model{Name: c.Name(), Aggregates: []string{typ.Name}}
	r.one = map[event.StreamID]readstore.State{}
	return queryserver.List{List: c, States: r}
}

// noSales returns the query of the shop's sales, which finds none.
func noSales() queryserver.CustomQuery {
	return queryserver.CustomQuery{
		Operation: queryserver.OperationOf(sales.ByDay),
		Reads:     salesModel,
		Action:    "daily_sales.read",
		Handle: func(context.Context, *query.Request) (any, error) {
			return sales.Days{Items: []sales.Day{}}, nil
		},
	}
}

var salesModel = readstore.Model{Name: "daily_sales", Aggregates: []string{"order"}}

type deadLetters map[event.StreamID]bool

func (p deadLetters) IsDeadLettered(_ context.Context, _, _ string, stream event.StreamID) (bool, error) {
	return p[stream], nil
}

type history struct {
	events   []readstore.Event
	more     bool
	after    event.Version
	related  []string // the latest request: correlation ID, cursor, aggregate types
	outcome  wire.Outcome
	snapshot aggregates.Snapshot
	at       readstore.At
	err      error
}

func (h *history) Events(
	_ context.Context,
	_ string,
	_ event.StreamID,
	after event.Version,
	_ int,
) ([]readstore.Event, bool, error) {
	h.after = after
	return h.events, h.more, h.err
}

func (h *history) LastPage(context.Context, string, event.StreamID, event.Version, int) (event.Version, error) {
	return 0, h.err
}

func (h *history) IsDeleted(context.Context, string, event.StreamID) (bool, error) {
	return false, h.err
}

func (h *history) Outcomes(
	_ context.Context,
	_ string,
	_ event.StreamID,
	kinds []event.Kind,
	before int64,
	limit int,
	sender string,
) (out []wire.Outcome, more bool, err error) {
	o := h.outcome
	if sender != "" && o.Principal != sender && len(o.Events) == 0 {
		return nil, false, h.err
	}
	if h.err != nil || kinds != nil && !slices.Contains(kinds, o.Kind) || before <= o.CommandOffset {
		return nil, false, h.err
	}

	return []wire.Outcome{o}, limit == 1, nil
}

func (h *history) Outcome(context.Context, string, event.StreamID, readstore.Attempt, string) (wire.Outcome, error) {
	return h.outcome, h.err
}

// Summary returns totals without numbers for the requested types.
func (h *history) Summary(_ context.Context, types []*aggregates.Type) (summary readstore.Summary, _ error) {
	for _, typ := range types {
		summary.Totals = append(summary.Totals, readstore.Totals{Aggregate: typ.Name})
	}

	return summary, nil
}

func (h *history) Refusals(context.Context, readstore.RefusalFilter) (readstore.Refusals, error) {
	return readstore.Refusals{}, h.err
}

func (h *history) RefusedCommands(_ context.Context, id string, _ []string) ([]wire.Outcome, error) {
	if h.outcome.CommandID != id || h.outcome.Kind == event.Accepted {
		return nil, nil
	}

	return []wire.Outcome{h.outcome}, nil
}

func (h *history) Related(
	_ context.Context,
	correlation string,
	aggregates []string,
	cursor string,
	limit int,
) (readstore.Page[readstore.Event], error) {
	h.related = append([]string{correlation, cursor}, aggregates...)
	return readstore.Page[readstore.Event]{Items: h.events, Cursor: "next"}, h.err
}

func (h *history) NewestRelated(
	ctx context.Context, correlation string, aggregates []string, cursor string, limit int,
) (readstore.Page[readstore.Event], error) {
	return h.Related(ctx, correlation, aggregates, cursor, limit)
}

func (h *history) Followed(context.Context, wire.Outcome, []string) ([]wire.Outcome, error) {
	return nil, h.err
}

func (h *history) State(_ context.Context, _ string, _ event.StreamID, at readstore.At) (aggregates.Snapshot, error) {
	h.at = at
	return h.snapshot, h.err
}

// setup is the configuration of an API together with the sources of its query service.
type setup struct {
	Config
	queryserver.Sources
	// Aggregates and Logger are for both.
	Aggregates []*aggregates.Type
	Logger     *slog.Logger
	// Access is nil if policies are off.
	Access access.Policies
	// Models are the read models of Cqrs-Wait-For: sql, unless WaitFor is set.
	Models []readstore.Model
}

// config creates the query service, and returns the configuration of the API.
func (s setup) config() (Config, error) {
	s.Sources.Aggregates = s.Aggregates
	s.Sources.Logger = s.Logger
	log := cmp.Or(s.Logger, slog.Default())
	guard := access.Config{Aggregates: s.Aggregates, Policies: s.Access, Logger: log}
	for _, custom := range s.CustomQueries {
		if custom.Reads.Tenanted {
			guard.TenantQueries = append(guard.TenantQueries, custom.Action)
		}
	}

	s.Config.Guard = access.NewGuard(guard)
	s.Sources.Guard = s.Config.Guard
	s.HasLogin = s.Authenticate != nil
	if s.WaitFor == nil {
		s.WaitFor = queryserver.WaitFor(s.Models, s.Lists)
	}

	service, err := queryserver.FromSources(s.Sources)
	s.Config.Aggregates = s.Aggregates
	s.Config.Logger = s.Logger
	s.Reads = service
	return s.Config, err
}

// newAPI returns the API with its documents.
func (s setup) newAPI() (*API, error) {
	cfg, err := s.config()
	if err != nil {
		return nil, err
	}

	return New(cfg)
}

// fixture is an API with fakes behind it.
type fixture struct {
	t           testing.TB
	api         *API
	log         *bytes.Buffer
	processor   *processor
	orders      *rows
	customers   *rows
	history     *history
	deadLetters deadLetters
	models      map[string]*readModel
}

func newFixture(t testing.TB, changes ...func(*setup)) *fixture {
	t.Helper()
	all := types(t)
	f := &fixture{
		t:           t,
		log:         &bytes.Buffer{},
		processor:   newProcessor(all),
		orders:      &rows{indexed: true},
		customers:   &rows{},
		history:     &history{},
		deadLetters: deadLetters{},
		models:      map[string]*readModel{},
	}
	progress := map[string]readstore.Progress{}
	for _, name := range []string{"orders", "customers", "daily_sales", "history", "experiments", "orders_search"} {
		f.models[name] = &readModel{}
		progress[name] = f.models[name]
	}

	sources := queryserver.Sources{
		Partitions:    func(string) int32 { return 12 },
		CustomQueries: []queryserver.CustomQuery{noSales()},
		History:       f.history,
		DeadLetters:   f.deadLetters,
		Progress:      progress,
		Lists: []queryserver.List{
			listOf(t, all[0], enginetest.Orders, f.orders),
			listOf(t, all[1], enginetest.Customers, f.customers),
		},
	}
	s := setup{
		Config:     Config{Commands: f.processor, Comments: ShopComments()},
		Sources:    sources,
		Aggregates: all,
		Logger:     slog.New(slog.NewTextHandler(f.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Models:     []readstore.Model{f.orders.model, f.customers.model, salesModel},
	}
	for _, change := range changes {
		change(&s)
	}

	cfg, err := s.config()
	if err != nil {
		t.Fatal(err)
	}

	a, err := newWithoutDocuments(cfg)
	if err != nil {
		t.Fatal(err)
	}

	f.api = a
	return f
}

// documented is a fixture that serves its documentation, too. Building that takes longer than everything else.
func documented(t testing.TB) *fixture {
	t.Helper()
	f := newFixture(t)
	if err := f.api.buildDocuments(); err != nil {
		t.Fatal(err)
	}

	return f
}

// reply is a response that has been read.
type reply struct {
	t      testing.TB
	status int
	header http.Header
	body   string
}

// do sends a request. Headers are alternating names and values; an empty value removes the header.
func (f *fixture) do(method, path, body string, headers ...string) reply {
	f.t.Helper()
	var content io.Reader
	if body != "" {
		content = strings.NewReader(body)
	}

	r := httptest.NewRequest(method, path, content)
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}

	for i := 0; i+1 < len(headers); i += 2 {
		if headers[i+1] == "" {
			r.Header.Del(headers[i])
		} else {
			r.Header.Set(headers[i], headers[i+1])
		}
	}

	return f.send(r)
}

func (f *fixture) send(r *http.Request) reply {
	f.t.Helper()
	w := httptest.NewRecorder()
	f.api.ServeHTTP(w, r)
	res := w.Result()
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		f.t.Fatal(err)
	}

	return reply{t: f.t, status: res.StatusCode, header: res.Header, body: string(text)}
}

// masked returns the body as indented JSON, with what differs between runs replaced.
func (r reply) masked() string {
	r.t.Helper()
	var v any
	if err := json.Unmarshal([]byte(r.body), &v); err != nil {
		r.t.Fatalf("the body is not JSON: %v\n%s", err, r.body)
	}

	if m, ok := v.(map[string]any); ok && m["traceId"] != nil {
		m["traceId"] = "TRACE"
	}

	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		r.t.Fatal(err)
	}

	return string(b)
}

// problem checks that the response is a complete problem, and returns it.
func (r reply) problem() api.Problem {
	r.t.Helper()
	if got := r.header.Get("Content-Type"); got != "application/problem+json" {
		r.t.Errorf("the content type of a %d is %q", r.status, got)
	}

	var p api.Problem
	d := json.NewDecoder(strings.NewReader(r.body))
	d.DisallowUnknownFields()
	if err := d.Decode(&p); err != nil {
		r.t.Fatalf("not a problem: %v\n%s", err, r.body)
	}

	if p.Status != r.status || p.Type == "" || p.Title == "" || p.Code == "" || len(p.TraceID) != 32 ||
		!strings.HasPrefix(p.Instance, "/") {
		r.t.Errorf("the problem is incomplete: status %d, %s", r.status, r.body)
	}

	return p
}

func (r reply) want(status int) reply {
	r.t.Helper()
	if r.status != status {
		r.t.Fatalf("the status is %d, not %d: %s", r.status, status, r.body)
	}

	return r
}

const placeBody = `{"customer":"c1","lines":[{"sku":"cd","name":"A CD","quantity":2,"price":{"amount":"5.5","currency":"USD"}}],"notes":"Wrap it."}`

var update = flag.Bool("update", false, "rewrite golden responses")

// ShopComments returns the comments of the shop's schemas. An external test file sets it.
var ShopComments func() map[string]string
