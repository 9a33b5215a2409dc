package httpserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Config configures a Server. A duration of 0 selects the default. Durations must not be negative.
type Config struct {
	// Handler serves the requests. Required.
	Handler http.Handler
	// Listener accepts the connections. Required. Server.Run and Server.Close close the listener.
	Listener net.Listener
	// HeaderTimeout limits the time to read a request's header; default 5 s.
	HeaderTimeout time.Duration
	// ReadTimeout limits the time to read a whole request; default 30 s.
	ReadTimeout time.Duration
	// WriteTimeout limits the time from the end of a request's header to the end of its response, so it must be longer
	// than the handler may wait; default 120 s.
	WriteTimeout time.Duration
	// IdleTimeout is how long a connection is kept for the next request; default 120 s.
	IdleTimeout time.Duration
	// Certificate returns the certificate for TLS, which also enables HTTP/2. If it is nil, the server uses plain HTTP.
	// See Certificate.Get.
	Certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)
	// Grace is how long running requests may continue after the server begins to stop; default 15 s. Then their
	// contexts are cancelled.
	Grace time.Duration
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// stalledWriteTimeout is the time after which an HTTP/2 connection that accepts no bytes is closed. Write deadlines do
// not end the handlers of such a connection, because an expired deadline only queues a frame that resets the stream,
// and that frame cannot be sent either.
const stalledWriteTimeout = 8 * time.Second

// finalResponseTimeout is how long handlers may still respond after their contexts have been cancelled.
const finalResponseTimeout = 2 * time.Second

// validate checks the configuration and sets the defaults.
func (c *Config) validate() error {
	if c.Handler == nil || c.Listener == nil {
		return fmt.Errorf("%w: HTTP server: Handler and Listener are required", event.ErrConfig)
	}

	for _, setting := range []struct {
		name     string
		value    *time.Duration
		fallback time.Duration
	}{
		{"HeaderTimeout", &c.HeaderTimeout, 5 * time.Second},
		{"ReadTimeout", &c.ReadTimeout, 30 * time.Second},
		{"WriteTimeout", &c.WriteTimeout, 120 * time.Second},
		{"IdleTimeout", &c.IdleTimeout, 120 * time.Second},
		{"Grace", &c.Grace, 15 * time.Second},
	} {
		if *setting.value < 0 {
			return fmt.Errorf("%w: HTTP server: %s is %v; it must not be negative",
				event.ErrConfig, setting.name, *setting.value)
		}

		*setting.value = cmp.Or(*setting.value, setting.fallback)
	}

	c.Logger = cmp.Or(c.Logger, slog.Default())

	return nil
}

// Server is an HTTP server. It serves requests while Run runs.
type Server struct{ cfg Config }

// New returns a Server for cfg. Its errors wrap event.ErrConfig.
func New(cfg Config) (*Server, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	return &Server{cfg: cfg}, nil
}

// Addr returns the address that the server listens on, with the actual port.
func (s *Server) Addr() string { return s.cfg.Listener.Addr().String() }

// Close stops listening. It is only needed if Run is never called.
func (s *Server) Close() error { return s.cfg.Listener.Close() }

// Run serves requests until the context ends. Then it stops accepting requests, lets running requests finish within
// Grace, and returns nil.
func (s *Server) Run(ctx context.Context) error {
	// Requests outlive ctx. Their contexts are cancelled only after the grace period.
	requestCtx, cancelRequests := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelRequests()
	srv := &http.Server{
		Handler:           limitHead(s.cfg.Handler),
		ReadHeaderTimeout: s.cfg.HeaderTimeout,
		ReadTimeout:       s.cfg.ReadTimeout,
		WriteTimeout:      s.cfg.WriteTimeout,
		IdleTimeout:       s.cfg.IdleTimeout,
		MaxHeaderBytes:    readHead,
		ConnContext:       withConn,
		BaseContext:       func(net.Listener) context.Context { return requestCtx },
		HTTP2:             &http.HTTP2Config{WriteByteTimeout: stalledWriteTimeout},
		// These are mostly client errors, which the client also receives.
		ErrorLog: slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelDebug),
	}
	served := make(chan error, 1)
	go func() {
		if s.cfg.Certificate == nil {
			served <- srv.Serve(s.cfg.Listener)
			return
		}

		srv.TLSConfig = &tls.Config{GetCertificate: s.cfg.Certificate, MinVersion: tls.VersionTLS12}
		served <- srv.ServeTLS(s.cfg.Listener, "", "")
	}()
	select {
	case err := <-served:
		return fmt.Errorf("serve HTTP on %s: %w", s.Addr(), err)
	case <-ctx.Done():
	}

	graceCtx, cancel := context.WithTimeout(requestCtx, s.cfg.Grace)
	defer cancel()
	err := srv.Shutdown(graceCtx)
	if errors.Is(err, context.DeadlineExceeded) {
		s.cfg.Logger.Warn("requests have run longer than the grace period, and are ended", "grace", s.cfg.Grace)
		cancelRequests()
		// Give the cancelled handlers a moment to respond, and then close their connections.
		finalCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalResponseTimeout)
		defer cancel()
		if err = srv.Shutdown(finalCtx); err != nil {
			err = srv.Close()
		}
	}

	if serveErr := <-served; !errors.Is(serveErr, http.ErrServerClosed) {
		err = errors.Join(err, serveErr)
	}

	return err
}
