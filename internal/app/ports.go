package app

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"

	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// ports are the open ports of a process.
type ports struct {
	ops net.Listener
	// public is nil if no role is public, or if the application serves the App with its own HTTP server.
	public net.Listener
	// certificate is nil if the public port does not use TLS.
	certificate *httpserver.Certificate
	// serving is done when the public port has finished its last request.
	serving sync.WaitGroup
}

// openPorts opens the ports, but does not serve them yet. It returns the errors of both.
func openPorts(host *process.Host) (*ports, error) {
	opened := new(ports)
	var publicErr, opsErr error
	if host.Standalone && host.Public() {
		publicErr = opened.openPublic(host)
	}

	opened.ops, opsErr = host.Listen("ops.addr", host.Settings.Roles.Ops)
	return opened, errors.Join(publicErr, opsErr)
}

func (p *ports) openPublic(host *process.Host) (err error) {
	settings := &host.Settings.Roles
	if settings.TLSCert != "" {
		p.certificate, err = httpserver.OpenCertificate(settings.TLSCert, settings.TLSKey, 0, host.Log)
		if err != nil {
			return err
		}
	}

	p.public, err = host.Listen("http.addr", settings.HTTP)
	return err
}

// publicURL returns the address of the public port for clients on this machine, or "" if there is no such port.
func (p *ports) publicURL() string {
	if p.public == nil {
		return ""
	}

	url := baseURL(p.public.Addr().String())
	if p.certificate != nil {
		return "https" + strings.TrimPrefix(url, "http")
	}

	return url
}

// servePublic serves the public port until the process stops.
func (p *ports) servePublic(host *process.Host, handler http.Handler) error {
	cfg := httpserver.Config{
		Listener: p.public,
		Handler:  httpserver.Hosts(host.Settings.Roles.Hosts).Protect(handler),
		Grace:    process.DrainTimeout,
	}
	if p.certificate != nil {
		cfg.Certificate = p.certificate.Get
		host.Group.Go(lifecycle.Last, "TLS certificate", p.certificate.Run)
	}

	server, err := httpserver.New(cfg)
	if err != nil {
		return err
	}

	p.serving.Add(1)
	host.Group.Go(lifecycle.Intake, "HTTP API", func(ctx context.Context) error {
		defer p.serving.Done()
		return server.Run(ctx)
	})
	return nil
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
