package app

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

// Listen opens the port at addr, the value of the setting key. If another process uses the default port, it takes the
// next that is free. An address that was set is never changed.
func (p *Process) Listen(key, addr string) (net.Listener, error) {
	cfg, log := p.Settings, p.Log
	l, err := net.Listen("tcp", addr)
	if errors.Is(err, syscall.EADDRINUSE) && cfg.Source(key) == config.FromDefault {
		host, port, _ := net.SplitHostPort(addr) // a default is valid
		for n, _ := strconv.Atoi(port); errors.Is(err, syscall.EADDRINUSE); {
			n++
			l, err = net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(n)))
		}

		if err == nil {
			log.Info("another process uses the default port: taking the next that is free",
				"setting", cfg.Name(key), "default", addr, "address", l.Addr())
		}
	}

	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("%w: address %s is in use: stop the program that uses it, or choose another with %s",
			event.ErrConfig, addr, cfg.Name(key))
	}

	if err != nil {
		return nil, fmt.Errorf("%w: listen on %s, from %s: %w", event.ErrConfig, addr, cfg.Name(key), err)
	}

	// it is still open if the start has failed
	p.Group.OnClose("port "+addr, func() error { _ = l.Close(); return nil })
	return l, nil
}

// publicPort is the HTTP server of the public port. server is nil if the application serves the App itself.
type publicPort struct {
	server *httpserver.Server
	// certificate is nil if the port does not use TLS.
	certificate *httpserver.Certificate
	// serving is done when the server has finished its last request.
	serving sync.WaitGroup
}

// start serves the port until the group stops.
func (p *publicPort) start(group *lifecycle.Group) {
	if p.certificate != nil {
		group.Go(lifecycle.Last, "TLS certificate", p.certificate.Run)
	}

	p.serving.Add(1)
	group.Go(lifecycle.Intake, "HTTP API", func(ctx context.Context) error {
		defer p.serving.Done()
		return p.server.Run(ctx)
	})
}

// listenPublic opens the public port. It is served at the end of the start.
func (p *Process) listenPublic() (err error) {
	s := &p.Settings.Roles
	c := httpserver.Config{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.Handler.ServeHTTP(w, r) }),
		Grace:   drainTimeout,
	}
	if s.TLSCert != "" {
		if p.public.certificate, err = httpserver.OpenCertificate(s.TLSCert, s.TLSKey, 0, p.Log); err != nil {
			return err
		}

		c.Certificate = p.public.certificate.Get
	}

	if c.Listener, err = p.Listen("http.addr", s.HTTP); err != nil {
		return err
	}

	p.URL = baseURL(c.Listener.Addr().String())
	if p.public.certificate != nil {
		p.URL = "https" + strings.TrimPrefix(p.URL, "http")
	}

	p.public.server, err = httpserver.New(c)
	return err
}

// baseURL returns the URL of a listening address for clients on this machine.
func baseURL(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "http://" + addr
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}

	return "http://" + net.JoinHostPort(host, port)
}
