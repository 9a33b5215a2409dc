package kafkaclient

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

const (
	// pollInterval is how often the cluster is asked for its brokers, and how long it may take. With one broker, lookAlone
	// is enough.
	pollInterval, singleBrokerPollInterval = time.Second, 10 * time.Second
	// maxFailedPolls is the number of failed looks after which no broker counts as dropped.
	maxFailedPolls = 5
	// droppedExpiry is how long a broker counts as dropped at most. Its address may have become that of others.
	droppedExpiry = time.Minute
)

// Watcher ends the connections to brokers that the cluster has dropped (ADR 38).
//
// A broker that is frozen, or whose host has failed, closes no connections. The cluster elects other leaders after some
// seconds, but each request to it waits for its own timeout, and the client then asks the same coordinator again.
// Shorter timeouts would fail requests to brokers that are only busy. It is safe for concurrent use.
type Watcher struct {
	log *slog.Logger
	// metadataClient asks the cluster. It can reach every broker. dial is how it connects.
	metadataClient  *kgo.Client
	dial func(ctx context.Context, network, addr string) (net.Conn, error)

	mu      sync.Mutex
	clients map[*kgo.Client]bool
	addrs   map[string]*address
}

// address is a broker, or a seed that may lead to any.
type address struct {
	// alive ends its connections.
	alive context.Context
	disconnect   context.CancelFunc
	// member is set if the cluster has listed it, last at the time listed. It is dropped if the cluster no longer does.
	member, dropped bool
	listedAt          time.Time
}

// NewWatcher returns a Watcher for clients with the options. Run must be called.
func NewWatcher(options []kgo.Opt, log *slog.Logger) (*Watcher, error) {
	own, err := New(options...)
	if err != nil {
		return nil, err
	}

	dial := own.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	return &Watcher{log: log, metadataClient: own, dial: dial, clients: map[*kgo.Client]bool{}, addrs: map[string]*address{}}, nil
}

// Options returns what has to follow the options that NewWatcher got, in each client.
func (w *Watcher) Options() []kgo.Opt {
	return []kgo.Opt{kgo.DialTLSConfig(nil), kgo.Dialer(w.connect), kgo.WithHooks(w)} // dial includes TLS
}

// OnNewClient implements kgo.HookNewClient.
func (w *Watcher) OnNewClient(cl *kgo.Client) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clients[cl] = true
}

// OnClientClosed implements kgo.HookClientClosed.
func (w *Watcher) OnClientClosed(cl *kgo.Client) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.clients, cl)
}

var errDropped = errors.New("the cluster has dropped this broker")

// connect dials. The failure of a dial is what makes a client look for another coordinator.
func (w *Watcher) connect(ctx context.Context, network, addr string) (net.Conn, error) {
	w.mu.Lock()
	a := *w.addressLocked(addr)
	w.mu.Unlock()
	refused := &net.OpError{Op: "dial", Net: network, Err: errDropped}
	if a.dropped {
		return nil, refused
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.alive, cancel)()
	conn, err := w.dial(ctx, network, addr)
	switch {
	case err == nil:
		return watchedConn{conn, context.AfterFunc(a.alive, func() { _ = conn.Close() })}, nil
	case a.alive.Err() != nil:
		return nil, refused
	}

	return nil, err
}

func (w *Watcher) addressLocked(addr string) *address {
	a := w.addrs[addr]
	if a == nil {
		a = &address{}
		w.addrs[addr] = a
	}

	if a.alive == nil || a.alive.Err() != nil {
		a.alive, a.disconnect = context.WithCancel(context.Background())
	}

	return a
}

// watchedConn is a connection that can be cut.
type watchedConn struct {
	net.Conn
	stopWatching func() bool
}

// Close implements net.Conn.
func (c watchedConn) Close() error {
	c.stopWatching()
	return c.Conn.Close()
}

// Run watches until ctx ends, and then returns nil.
func (w *Watcher) Run(ctx context.Context) error {
	defer w.metadataClient.Close()
	var asked kmsg.Requestor = w.metadataClient
	for failures, pause := 0, time.Duration(0); backoff.Sleep(ctx, pause) == nil; {
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{} // nil means all
		within, cancel := context.WithTimeout(ctx, pollInterval)
		resp, err := req.RequestWith(within, asked)
		cancel()
		pause = pollInterval
		if err != nil || len(resp.Brokers) == 0 {
			asked, pause = w.metadataClient, pollInterval/4
			if failures == maxFailedPolls { // the client takes the brokers in turn
				w.clearDropped()
			}

			failures++
			continue
		}

		failures = 0
		if asked == kmsg.Requestor(w.metadataClient) { // stay with one, which takes one connection
			asked = w.metadataClient.Broker(int(resp.Brokers[rand.N(len(resp.Brokers))].NodeID))
		}
		if w.updateBrokers(resp.Brokers) == 1 {
			pause = singleBrokerPollInterval
		}
	}

	return nil
}

// updateBrokers cuts off the brokers that are no longer listed. It returns how many are, or have lately been.
func (w *Watcher) updateBrokers(brokers []kmsg.MetadataResponseBroker) (members int) {
	w.mu.Lock()
	listed := map[*address]bool{}
	for _, b := range brokers {
		a := w.addressLocked(net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
		a.member = true
		a.dropped = false
		a.listedAt = time.Now()
		listed[a] = true
	}

	var gone []string
	for addr, a := range w.addrs {
		if a.dropped && time.Since(a.listedAt) > droppedExpiry {
			a.member, a.dropped = false, false
		}
		if a.member {
			members++
		}
		if a.member && !a.dropped && !listed[a] {
			a.dropped, gone = true, append(gone, addr)
		}
	}

	clients := slices.Collect(maps.Keys(w.clients))
	for _, a := range w.addrs {
		if len(gone) > 0 && !listed[a] {
			a.disconnect()
		}
	}
	w.mu.Unlock()
	if len(gone) > 0 {
		w.log.Info("the cluster has dropped brokers; closing the connections to them", "brokers", gone)
		for _, cl := range clients {
			cl.ForceMetadataRefresh()
		}
	}

	return members
}

// clearDropped lets clients try every broker again.
func (w *Watcher) clearDropped() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.addrs {
		a.dropped = false
	}
}
