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

// Listen opens the port at addr. key names the setting that addr comes from, such as "http.addr". If addr is the
// default and is in use, Listen takes the next free port. It never changes an address that was set explicitly.
func (p *Process) Listen(key, addr string) (net.Listener, error) {
	setting := p.Settings.Name(key)
	listener, err := net.Listen("tcp", addr)
	if errors.Is(err, syscall.EADDRINUSE) && p.Settings.Source(key) == config.FromDefault {
		listener, err = listenOnNextFreePort(addr)
		if err == nil {
			p.Log.Info("another process uses the default port: taking the next that is free",
				"setting", setting, "default", addr, "address", listener.Addr())
		}
	}

	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("%w: address %s is in use: stop the program that uses it, or choose another with %s",
			event.ErrConfig, addr, setting)
	}

	if err != nil {
		return nil, fmt.Errorf("%w: listen on %s, from %s: %w", event.ErrConfig, addr, setting, err)
	}

	// Normally the server closes the listener, but not if the start fails before the server runs.
	p.Group.Defer("port "+addr, func() { _ = listener.Close() })
	return listener, nil
}

// listenOnNextFreePort opens the first free port above the port of addr. addr is a default, so it is valid.
func listenOnNextFreePort(addr string) (net.Listener, error) {
	host, portText, _ := net.SplitHostPort(addr)
	port, _ := strconv.Atoi(portText)
	for {
		port++
		listener, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
		if !errors.Is(err, syscall.EADDRINUSE) {
			return listener, err
		}
	}
}

// publicPort is the port on which clients reach the HTTP API.
type publicPort struct {
	// server is nil if the application serves the App with a custom HTTP server.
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

// listenPublic opens the public port, but does not serve it yet. startHTTP does that later in the start sequence.
func (p *Process) listenPublic() (err error) {
	settings := &p.Settings.Roles
	// p.Handler is not set yet, so it is looked up for each request.
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.Handler.ServeHTTP(w, r) })
	cfg := httpserver.Config{Handler: httpserver.Hosts(settings.Hosts).Protect(handler), Grace: drainTimeout}
	if settings.TLSCert != "" {
		p.public.certificate, err = httpserver.OpenCertificate(settings.TLSCert, settings.TLSKey, 0, p.Log)
		if err != nil {
			return err
		}

		cfg.Certificate = p.public.certificate.Get
	}

	if cfg.Listener, err = p.Listen("http.addr", settings.HTTP); err != nil {
		return err
	}

	p.URL = baseURL(cfg.Listener.Addr().String())
	if p.public.certificate != nil {
		p.URL = "https" + strings.TrimPrefix(p.URL, "http")
	}

	p.public.server, err = httpserver.New(cfg)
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
