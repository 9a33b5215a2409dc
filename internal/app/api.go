package app

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/cqrsflow/cqrsflow/consumers/assignments"
	"github.com/cqrsflow/cqrsflow/consumers/postgres/experiments"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/deadline"
	"github.com/cqrsflow/cqrsflow/internal/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/pgschema"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/services/api"
	"github.com/cqrsflow/cqrsflow/services/gateway"
	"github.com/cqrsflow/cqrsflow/services/httpproblem"
	"github.com/cqrsflow/cqrsflow/services/httpserver"
	"github.com/cqrsflow/cqrsflow/services/identity"
	"github.com/cqrsflow/cqrsflow/services/trace"
	"github.com/cqrsflow/cqrsflow/topology"
)

// publicPort is the public HTTP port. It is opened before there is anything to serve, so that a port in use is reported
// before anything else is started.
type publicPort struct {
	*httpserver.Server
	// certificate is nil without TLS.
	certificate *httpserver.Certificate
	handler     atomic.Pointer[http.Handler]
	// mounted are the handlers of roles, by path. rest serves all other paths, and may be nil. Both are set before
	// requests are served.
	mounted map[string]http.Handler
	rest    http.Handler
	// gateway handles all requests first, if the process has that role.
	gateway http.Handler
}

func listenPublic(cfg *config.Settings, log *slog.Logger) (*publicPort, error) {
	p := &publicPort{mounted: map[string]http.Handler{}}
	c := httpserver.Config{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*p.handler.Load()).ServeHTTP(w, r) }),
		Grace:   lifecycle.DefaultStopTimeout * 4 / 5}
	var err error
	if cfg.Roles.TLSCert != "" {
		if p.certificate, err = httpserver.OpenCertificate(cfg.Roles.TLSCert, cfg.Roles.TLSKey, 0, log); err != nil {
			return nil, err
		}
		c.Certificate = p.certificate.Get
	}
	if c.Listener, err = listen(cfg, log, "http.addr", cfg.Roles.HTTP); err != nil {
		return nil, err
	}
	p.Server, err = httpserver.New(c)
	return p, err
}

// url returns the port's URL for clients on this machine.
func (p *publicPort) url() string {
	u := baseURL(p.Addr())
	if p.certificate != nil {
		u = "https" + strings.TrimPrefix(u, "http")
	}
	return u
}

// route passes a request to the handler that is mounted at its path, or at a path above it that ends in a slash. It
// does not normalize paths.
func (p *publicPort) route(w http.ResponseWriter, r *http.Request) {
	for path, handler := range p.mounted {
		if r.URL.Path == path || strings.HasSuffix(path, "/") && strings.HasPrefix(r.URL.Path, path) {
			handler.ServeHTTP(w, r)
			return
		}
	}
	if p.rest == nil {
		httpproblem.NotFound("There is nothing at this path.").Write(w, r, trace.Of(r.Header).TraceID)
		return
	}
	p.rest.ServeHTTP(w, r)
}

// startAPI is the role api: the HTTP API, for commands and queries.
func (p *process) startAPI(_ context.Context, port *publicPort) error {
	pool := p.store.Pool()
	waiter, err := query.NewWaiter(query.WaiterConfig{Pool: pool, Logger: p.log})
	if err != nil {
		return err
	}
	p.group.Go(lifecycle.Last, "checkpoint waiter", waiter.Run)
	c := api.Config{Aggregates: p.program.Open(), Commands: p.publisher, Partitions: p.publisher.Partitions, Signer: p.signer(""),
		MaxBody: int64(p.cfg.Roles.MaxBody), Tracer: p.tracer, Logger: p.log}
	for _, t := range p.program.Types {
		names := topology.TopicsOf(p.cfg.General.Prefix, t.Name)
		c.Topics = append(c.Topics, api.Topics{Type: t, Commands: names.Commands, Events: names.Events, Outcomes: names.Outcomes})
	}
	if p.program.Accounts {
		c.Described, c.Problems = identity.Operations(), identity.Problems()
	}
	if p.policies != nil {
		c.Access = p.policies
	}
	authenticate, err := p.authenticate()
	if err != nil {
		return err
	}
	c.ForeignLogin = p.trusted != nil
	c.Authenticate = func(r *http.Request) (context.Context, error) {
		if r.Context().Value(internalRequest{}) != nil {
			return r.Context(), nil
		}
		return authenticate(r)
	}
	c.MaxBatchBody = max(16<<20, c.MaxBody)
	addOwn(&c, p.program, pool, p.index)
	c.ReadPostgres(pool, waiter, p.program.Experiments)
	c.Reactions, c.Pipeline, p.flow.progress = p.reactions, p.flow, c.Progress
	p.group.Go(lifecycle.Last, "pipeline", p.flow.run)
	if p.program.Experiments {
		if c.Assigner, err = p.followExperiments(); err != nil {
			return err
		}
	}
	made, err := api.New(c)
	if err != nil {
		return err
	}
	port.rest = made
	p.keepDeadlines(pool)
	return nil
}

// keepDeadlines sends the commands of deadlines. It is part of the role api because that has the lists, a publisher
// and the keys.
func (p *process) keepDeadlines(pool pgschema.DB) {
	for _, d := range p.program.Deadlines {
		k := &deadline.Keeper{Deadline: d, States: query.NewStates(pool, d.List, nil), Do: p.as(reactor.ServiceName).Do, Logger: p.log}
		p.group.Go(lifecycle.Drain, "deadline "+d.Name(), k.Run)
	}
}

// reactions returns the IDs of commands that reactors and deadlines may have sent because of an event. The IDs are
// derived from the event, so nothing has to be looked up. It covers the first eight commands of each reaction; most
// have only one.
func (p *process) reactions(e *event.Envelope) (ids []string) {
	for _, r := range p.reactors {
		for n := range 8 {
			ids = append(ids, reactor.CommandID(r.Name(), e, n))
		}
	}
	for _, d := range p.program.Deadlines {
		if d.List.Type.Name == e.Aggregate {
			ids = append(ids, reactor.CommandID(d.Name(), e, 0))
		}
	}
	return ids
}

// followExperiments follows the running experiments. The API is ready only when it knows them, so that a restart does
// not change any unit's variant.
func (p *process) followExperiments() (*assignments.Follower, error) {
	types := p.program.ByName()
	f, err := assignments.New(assignments.Config{Kafka: p.kafka, Prefix: p.cfg.General.Prefix, Experiment: types[experiments.Aggregate], Tried: types, Logger: p.log})
	if err != nil {
		return nil, err
	}
	p.group.Go(lifecycle.Last, "experiments", f.Run)
	p.ops.Register("experiments", f.Ready)
	return f, nil
}

// startHTTP starts to serve the handlers of the roles on the public port, through this process's gateway or for one on
// another host.
func (p *process) startHTTP(port *publicPort) error {
	handler := port.gateway
	if handler == nil {
		origins, err := gateway.NewOrigins(p.cfg.Roles.Origins)
		if err != nil {
			return fmt.Errorf("%s: %w", config.Name("http.origins"), err)
		}
		handler = http.HandlerFunc(port.route)
		if p.trusted == nil { // otherwise it sees the principal that the program's own handlers have put into the context
			handler = gateway.Trust(p.keys, p.log, handler)
		}
		handler = origins.Protect(handler)
	}
	port.handler.Store(&handler)
	if port.Server == nil { // another program serves it
		return nil
	}
	if port.certificate != nil {
		p.group.Go(lifecycle.Last, "TLS certificate", port.certificate.Run)
	}
	p.group.Go(lifecycle.Intake, "HTTP API", func(ctx context.Context) error {
		err := port.Run(ctx)
		if p.identity != nil && ctx.Err() != nil {
			// The last requests may have begun tasks, such as mails. Some publish commands, so they must end before the publisher
			// and the processor.
			p.identity.Wait()
		}
		return err
	})
	return nil
}
