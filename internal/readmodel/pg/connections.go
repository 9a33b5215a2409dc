package pg

import (
	"context"
	"maps"
	"net"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

// Connections tracks the connections of all pools of a process, so that they can be closed after a failover or when the
// network fails. A pool would keep using a server that is no longer the primary, and a statement whose packets are
// dropped would wait for many minutes. The zero value is ready to use. Connections is safe for concurrent use.
type Connections struct {
	mu sync.Mutex
	// servers contains the server of each connection.
	servers map[*pgconn.PgConn]ServerID
	// refusal is the error of all attempts to connect, or nil.
	refusal error
}

// track makes a configuration register its connections, and accept only a primary server.
func (c *Connections) track(cfg *pgconn.Config) {
	dial := cfg.DialFunc
	cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if err := c.currentRefusal(); err != nil {
			return nil, err
		}

		return dial(ctx, network, address)
	}

	RequirePrimary(cfg, c.add)
}

func (c *Connections) currentRefusal() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.refusal
}

// add registers a new connection, unless connections are refused.
func (c *Connections) add(conn *pgconn.PgConn, server ServerID) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.refusal != nil {
		return c.refusal
	}

	if c.servers == nil {
		c.servers = map[*pgconn.PgConn]ServerID{}
	}

	maps.DeleteFunc(c.servers, func(conn *pgconn.PgConn, _ ServerID) bool { return hasEnded(conn) })
	c.servers[conn] = server
	return nil
}

func hasEnded(conn *pgconn.PgConn) bool {
	select {
	case <-conn.CleanupDone():
		return true
	default:
		return false
	}
}

// Allow ends a refusal.
func (c *Connections) Allow() { c.setRefusal(nil) }

// Refuse closes all connections. Until Allow is called, attempts to connect fail at once, with the given reason.
func (c *Connections) Refuse(reason error) {
	c.setRefusal(reason)
	c.Keep("")
}

func (c *Connections) setRefusal(reason error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusal = reason
}

// Keep closes the connections to all servers but one, and returns their number.
func (c *Connections) Keep(kept ServerID) (closed int) {
	var others []*pgconn.PgConn
	c.mu.Lock()
	for conn, server := range c.servers {
		if server == kept {
			continue
		}

		delete(c.servers, conn)
		if !hasEnded(conn) {
			others = append(others, conn)
		}
	}
	c.mu.Unlock()

	// A PgConn belongs to one goroutine, but its network connection can be closed from any goroutine.
	for _, conn := range others {
		_ = conn.Conn().Close() // the connection's user gets an error in any case
	}

	return len(others)
}
