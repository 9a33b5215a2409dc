// Package ops serves the operations port: metrics, health, profiles, and endpoints for operators. The port must never
// be public. Even so, endpoints that change something require a bearer token.
package ops

import (
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

// Config configures a Server. The zero value is valid.
type Config struct {
	// Logger defaults to slog.Default.
	Logger *slog.Logger
	// Token is the token that the endpoints of Handle require, as "Authorization: Bearer TOKEN". If it is empty, these
	// endpoints always respond with 403.
	Token string
	// Nonce is a value that is unique to this process, and is served at /nonce. Other processes use it to verify that
	// this process is alive (see internal/kafka/deadmembers).
	Nonce string
	// Hosts are the names under which Serve accepts requests. The default is all names.
	Hosts httpserver.Hosts
}

// Check reports whether a part is ready. The reason explains why it is not ready, or describes its state. A Check must
// not block. A reason that quotes an error must have the form "summary: error", because only the summary is shown
// without the token.
type Check func() (ok bool, reason string)

// Server is the operations port. Its methods are safe for concurrent use.
type Server struct {
	cfg      Config
	registry *prometheus.Registry
	mux      *http.ServeMux
	// started is set by Started. wasReady is set once a readiness check has succeeded.
	started  atomic.Bool
	wasReady atomic.Bool
	// startReason describes what startup is waiting for.
	startReason atomic.Pointer[string]

	mu struct {
		sync.RWMutex
		checks map[string]probe // by the name of the part
	}
}

// New returns a Server. Run it with Serve.
func New(cfg Config) *Server {
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())

	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))

	s := &Server{cfg: cfg, registry: registry, mux: http.NewServeMux()}
	s.mu.checks = map[string]probe{}
	registry.MustRegister(readyCollector{s})
	s.mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{Registry: registry}))
	s.mux.HandleFunc("GET /nonce", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, cfg.Nonce) })
	s.mux.HandleFunc("GET /livez", s.livez)
	s.mux.HandleFunc("GET /readyz", s.readyz)
	s.mux.HandleFunc("GET /startupz", s.startupz)
	s.mux.HandleFunc("GET /debug/pprof/{name...}", s.guardAgainstRebinding(profile))
	return s
}

// Registry returns the registry for the metrics of all parts.
func (s *Server) Registry() *prometheus.Registry { return s.registry }

// guardAgainstRebinding passes a request on only if the request contains the token, or if its Host is not a domain
// name. Otherwise a website could point its domain name at this host, and read profiles through the browser of a user
// who can reach this port (DNS rebinding).
func (s *Server) guardAgainstRebinding(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if hasDomainName(r) && !s.hasToken(r) {
			Problem(w, http.StatusForbidden, "permission_denied", "request profiles by IP address, or with the token")
			return
		}

		h(w, r)
	}
}

// hasDomainName reports whether a request's Host is a name that a website could own.
func hasDomainName(r *http.Request) bool {
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = r.Host
	}

	return strings.Contains(host, ".") && net.ParseIP(host) == nil
}

// hasToken reports whether a request contains Config.Token as its bearer token.
func (s *Server) hasToken(r *http.Request) bool {
	if s.cfg.Token == "" {
		return false
	}

	given := []byte(r.Header.Get("Authorization"))
	expected := []byte("Bearer " + s.cfg.Token)
	return subtle.ConstantTimeCompare(given, expected) == 1
}

// Handle adds an endpoint that requires the token. The pattern has the syntax of http.ServeMux.
func (s *Server) Handle(pattern string, h http.Handler) {
	s.mux.Handle(pattern, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case s.cfg.Token == "":
			Problem(w, http.StatusForbidden, "permission_denied", "no token is configured; set CQRSFLOW_TOKEN")
		case !s.hasToken(r):
			w.Header().Set("WWW-Authenticate", "Bearer")
			Problem(w, http.StatusUnauthorized, "unauthenticated", "this needs the token of the operations port")
		default:
			h.ServeHTTP(w, r)
		}
	}))
}

// ServeHTTP implements http.Handler, for tests.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.mux.ServeHTTP(w, r) }

// Serve serves requests on the listener until ctx ends. Then it lets running requests finish, for at most 7 s.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	server, err := httpserver.New(httpserver.Config{
		Handler:  s.cfg.Hosts.Protect(s),
		Listener: l,
		// After the grace period, httpserver allows another 2 s for final responses.
		Grace:  5 * time.Second,
		Logger: s.cfg.Logger,
	})
	if err != nil {
		return err
	}

	return server.Run(ctx)
}

// Problem responds with an RFC 9457 problem.
func Problem(w http.ResponseWriter, status int, code, detail string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{
		"type": "about:blank", "title": http.StatusText(status), "status": status, "code": code, "detail": detail,
	})
}
