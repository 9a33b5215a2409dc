package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/backoff"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/devfile"
	"github.com/cqrsflow/cqrsflow/internal/dirlock"
	"github.com/cqrsflow/cqrsflow/internal/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/program"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/services/api"
	"github.com/cqrsflow/cqrsflow/services/httpproblem"
	"github.com/cqrsflow/cqrsflow/services/policy"
	"github.com/cqrsflow/cqrsflow/services/trace"
)

// hostedRoles are the roles that Hosted runs unless the settings name others.
var hostedRoles = []string{config.RoleCommand, config.RoleProject, config.RoleReact, config.RoleAPI}

// Hosted runs roles inside another program, which has the HTTP server, and may have the login. Without the addresses of
// Kafka and PostgreSQL, it also runs these, as dev does. It is safe for concurrent use.
type Hosted struct {
	cfg          *config.Settings
	program      *program.Set
	log          *slog.Logger
	authenticate api.Authenticate
	port         *publicPort
	ran          atomic.Bool
	// started is closed when process has started its roles, ended when Run returns.
	started, ended chan struct{}
	process        *process
}

// NewHosted returns a Hosted for a program. settings are by key, for what environ does not have. authenticate may be nil if
// the settings say who can be trusted. Errors wrap event.ErrConfig.
func NewHosted(settings map[string]string, environ []string, s *program.Set, log *slog.Logger, authenticate api.Authenticate) (*Hosted, error) {
	in := config.Input{Environ: environ, Fallback: settings}
	cfg, err := config.Load(in)
	if err == nil && embeds(cfg) {
		in.Dev = true
		cfg, err = config.Load(in)
	}
	if err != nil {
		return nil, err
	}
	if len(cfg.Roles.Roles) == 0 {
		cfg.Roles.Roles = hostedRoles
	}
	if !embeds(cfg) {
		if err := cfg.Require(cfg.Roles.Roles); err != nil {
			return nil, err
		}
	}
	h := &Hosted{cfg: cfg, program: s, log: log, authenticate: authenticate, port: &publicPort{mounted: map[string]http.Handler{}}, started: make(chan struct{}), ended: make(chan struct{})}
	var starting http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Retry-After", "1")
		httpproblem.New(http.StatusServiceUnavailable, "unavailable", "Unavailable", "This has not started yet.").Write(w, r, trace.Of(r.Header).TraceID)
	})
	h.port.handler.Store(&starting)
	return h, nil
}

// embeds reports whether a program runs its own servers. With the address of only one, the other has been forgotten.
func embeds(cfg *config.Settings) bool { return len(cfg.Kafka.Brokers) == 0 && cfg.Postgres.URL == "" }

// ServeHTTP answers requests to the HTTP API; with 503 before it has started.
func (h *Hosted) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	(*h.port.handler.Load()).ServeHTTP(w, r)
}

// Run runs the roles until ctx ends. It can be called once.
func (h *Hosted) Run(ctx context.Context) error {
	if h.ran.Swap(true) {
		return errors.New("cqrsflow: Run was called twice")
	}
	defer close(h.ended)
	err := h.serve(ctx)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) { // it was stopped while it started
		return nil
	}
	return err
}

func (h *Hosted) serve(ctx context.Context) error {
	embedded := embeds(h.cfg)
	ports, err := openPorts(h.cfg, h.log, false, embedded)
	if err != nil {
		return err
	}
	defer ports.close() // this only matters if the start failed
	if !embedded {
		return h.run(ctx, ports, nil)
	}
	if h.cfg.General.Data, err = filepath.Abs(h.cfg.General.Data); err != nil {
		return err
	}
	lock, err := lockDir(h.cfg.General.Data, devfile.Lock)
	if errors.Is(err, dirlock.ErrLocked) {
		return fmt.Errorf("%w: another program runs its Kafka in this folder: %w; choose another with %s", event.ErrConfig, err, config.Name("data"))
	}
	if err != nil {
		return err
	}
	defer func() { _ = lock.Release() }()
	servers := lifecycle.New(lifecycle.Config{Logger: h.log})
	d := &dev{cfg: h.cfg, log: h.log, ports: ports}
	if err := d.startServers(ctx, servers); err != nil {
		return stopServers(servers, err)
	}
	if err := makeKey(h.cfg, secretOf{&h.cfg.Principals.Keys, principalFile, "dev:"}); err != nil {
		return stopServers(servers, err)
	}
	if err := devfile.Write(h.cfg.General.Data, d.file("", time.Now())); err != nil {
		return stopServers(servers, err)
	}
	defer func() { _ = devfile.Remove(h.cfg.General.Data) }()
	return stopServers(servers, h.run(ctx, ports, d))
}

// run runs the roles. own is nil if the servers are not those of this process.
func (h *Hosted) run(ctx context.Context, ports *ports, own *dev) error {
	lock, err := takeInstance(h.cfg)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Release() }()
	p, err := newProcess(h.cfg, h.program, h.log, own != nil, ports.ops)
	if err != nil {
		return err
	}
	p.trusted = h.authenticate
	p.serveOps(ports.ops)
	if own != nil {
		own.watch(p)
	}
	h.log.Info("cqrsflow is starting", "roles", strings.Join(h.cfg.Roles.Roles, ","), "ops", ports.ops.Addr().String())
	if err := p.start(ctx, h.cfg.Roles.Roles, h.port); err != nil {
		return p.abandon(err)
	}
	if err := p.await(ctx, p.startPublisher); err != nil { // for Do, whatever the roles are
		return p.abandon(err)
	}
	h.process = p
	close(h.started)
	return p.group.Wait(ctx)
}

// begun waits until the roles have started. Its errors are that of ctx, or event.ErrUnavailable if Run has returned.
func (h *Hosted) begun(ctx context.Context) error {
	select {
	case <-h.started:
	case <-h.ended:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-h.ended:
		return fmt.Errorf("%w: cqrsflow has stopped", event.ErrUnavailable)
	default:
		return nil
	}
}

// Ready returns when every part is ready. Its errors are that of ctx, or event.ErrUnavailable if Run has returned.
func (h *Hosted) Ready(ctx context.Context) error {
	for {
		if err := h.begun(ctx); err != nil || h.process.ops.Readiness().Ready {
			return err
		}
		if err := backoff.Sleep(ctx, lookEvery); err != nil {
			return err
		}
	}
}

var _ producer.Commands = (*Hosted)(nil)

// hostedService sends the commands of the program itself: "service:app".
const hostedService = "app"

// Do implements producer.Commands. It waits for the start. It sends the command as the principal in ctx, or, without one, as
// the service app.
func (h *Hosted) Do(ctx context.Context, c event.Command, aggregate, contentType string, body []byte) (event.Outcome, error) {
	as, err := h.as(ctx)
	if err != nil {
		return event.Outcome{}, err
	}
	o, err := as.Do(ctx, c, aggregate, contentType, body)
	return h.shown(ctx, o), err
}

// Await implements producer.Commands, like Do. It passes over streams that the principal may not read. An event type that nothing appends is event.ErrUnknownType.
func (h *Hosted) Await(ctx context.Context, c event.Command, aggregate, contentType string, body []byte, u producer.Until) (first, last event.Outcome, err error) {
	for _, name := range u.Events {
		if _, err := aggregates.Appends(h.program.Types, name); err != nil {
			return first, last, err
		}
	}
	as, err := h.as(ctx)
	if err != nil {
		return first, last, err
	}
	if h.process.store != nil {
		u.Past = query.NewHistory(h.process.store.Pool(), h.program.Types...).Followed
	}
	u.Sees = func(ctx context.Context, o event.Outcome) bool {
		return o.Kind != event.Accepted || h.sees(ctx, o, "read")
	}
	first, last, err = as.Await(ctx, c, aggregate, contentType, body, u)
	if last.Kind > event.Accepted && !h.sees(ctx, last, "read") {
		last = event.Outcome{Kind: last.Kind, Code: "rejected", Message: "a command that followed was refused"}
	}
	return h.shown(ctx, first), h.shown(ctx, last), err
}

// shown returns an outcome without what the principal in ctx may not see, as the HTTP API does.
func (h *Hosted) shown(ctx context.Context, o event.Outcome) event.Outcome {
	if o.Bodies != nil && !h.sees(ctx, o, "history") {
		o.Bodies = nil
	}
	if o.State != nil && !h.sees(ctx, o, "read") {
		o.State = nil
	}
	return o
}

// sees reports whether the principal in ctx may see the stream of an outcome: what is "read", or "history" for its events.
func (h *Hosted) sees(ctx context.Context, o event.Outcome, what string) bool {
	t, known := h.program.Lookup(o.Aggregate)
	who, given := principal.Lookup(ctx)
	if !known || !given || h.process.policies == nil {
		return known
	}
	scope := h.process.policies.Scope(who, t.Plural+"."+what)
	if scope != policy.Own || who.ID == "" {
		return scope == policy.All
	}
	state, err := t.Initial(), error(nil)
	switch {
	case o.State != nil:
		state, err = t.Codec.DecodeState(o.State)
	case o.Version > 0 && h.process.store != nil: // it is large, or from before a repeat
		var past aggregates.Snapshot
		past, err = query.NewHistory(h.process.store.Pool(), t).State(ctx, t.Name, o.Stream, query.At{})
		state = past.State
	}
	return err == nil && t.OwnerOf(o.Stream, state) == who.ID
}

// as returns what publishes as the caller.
func (h *Hosted) as(ctx context.Context) (signing, error) {
	if err := h.begun(ctx); err != nil {
		return signing{}, fmt.Errorf("%w: cqrsflow is not running: %w", event.ErrUnavailable, err)
	}
	as := h.process.as(hostedService)
	if who, known := principal.Lookup(ctx); known && as.signer != nil {
		if as.signer.As = who; who.Kind == principal.Anonymous {
			as.signer = nil
		}
	}
	return as, nil
}

// Partitions implements producer.Commands.
func (h *Hosted) Partitions(aggregate string) int32 {
	if _, ok := h.program.Lookup(aggregate); !ok {
		return 0
	}
	return int32(h.cfg.Topology.Partitions)
}
