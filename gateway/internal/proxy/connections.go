package proxy

import (
	"net/http"
	"sync"
	"time"
)

// connectionLifetime is how long a connection to a backend gets new requests. Load balancers such as a Service of
// Kubernetes choose a server for each connection, so a new server gets requests only through new connections.
const connectionLifetime = 30 * time.Second

// connectionPool holds connections to a backend. http.Transport cannot limit the age of a connection, so the pool
// replaces its whole transport. Requests in progress keep their connections. It is safe for concurrent use.
type connectionPool struct {
	mu        sync.Mutex
	transport *http.Transport
	expires   time.Time
}

// current returns the transport for a new request.
func (p *connectionPool) current() *http.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); now.After(p.expires) {
		// Closing a TLS connection can block. The connections that are in use are closed once they are idle.
		go p.transport.CloseIdleConnections()
		p.transport = p.transport.Clone()
		p.expires = now.Add(connectionLifetime)
	}

	return p.transport
}

func (p *connectionPool) closeIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.transport.CloseIdleConnections()
}
