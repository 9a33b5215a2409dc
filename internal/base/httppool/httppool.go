// Package httppool limits the age of the connections of HTTP clients. Load balancers such as a Service of Kubernetes
// choose a server for each connection, so a new server gets requests only through new connections.
package httppool

import (
	"net/http"
	"sync"
	"time"
)

// Lifetime is how long a connection gets new requests.
const Lifetime = 30 * time.Second

// Pool is an http.RoundTripper. http.Transport cannot limit the age of a connection, so the pool replaces its whole
// transport. Requests in progress keep their connections. It is safe for concurrent use.
type Pool struct {
	mu        sync.Mutex
	transport *http.Transport
	expires   time.Time
}

// New returns a pool that uses copies of a transport. The transport needs an IdleConnTimeout.
func New(transport *http.Transport) *Pool {
	return &Pool{transport: transport.Clone(), expires: time.Now().Add(Lifetime)}
}

// Default returns a pool with the settings of http.DefaultTransport. If the application has replaced that variable with
// another type, Default returns its value.
func Default() http.RoundTripper {
	if transport, ok := http.DefaultTransport.(*http.Transport); ok {
		return New(transport)
	}

	return http.DefaultTransport
}

// RoundTrip implements http.RoundTripper.
func (p *Pool) RoundTrip(r *http.Request) (*http.Response, error) { return p.Current().RoundTrip(r) }

// Current returns the transport for a new request.
func (p *Pool) Current() *http.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); now.After(p.expires) {
		// Closing a TLS connection can block. The connections that are in use are closed once they are idle.
		go p.transport.CloseIdleConnections()
		p.transport = p.transport.Clone()
		p.expires = now.Add(Lifetime)
	}

	return p.transport
}

// CloseIdleConnections closes the connections that are not in use.
func (p *Pool) CloseIdleConnections() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.transport.CloseIdleConnections()
}
