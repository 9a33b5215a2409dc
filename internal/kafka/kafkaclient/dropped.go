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
	// pollInterval is how often the list of brokers is requested. It is also the timeout of that request.
	pollInterval = time.Second
	// singleBrokerPollInterval replaces pollInterval if the cluster has only one broker.
	singleBrokerPollInterval = 10 * time.Second
	// maxFailedPolls is the number of failed polls after which the last list of brokers is considered outdated. Clients
	// may then try every broker again.
	maxFailedPolls = 5
	// droppedExpiry is how long a broker counts as dropped at most, because its address may later lead to other
	// brokers.
	droppedExpiry = time.Minute
)

// Watcher ends the connections to brokers that the cluster has dropped, which means that its metadata no longer lists
// them.
//
// A broker that is frozen, or whose host has failed, does not close its connections. The cluster elects other leaders
// after some seconds, but each request to the failed broker waits for its timeout, and the client then tries the same
// broker again. Shorter timeouts would fail requests to brokers that are only busy.
//
// A Watcher is safe for concurrent use.
type Watcher struct {
	log *slog.Logger
	// metadataClient requests the list of brokers. It can connect to every broker, even a dropped one. dial is its
	// dialer.
	metadataClient *kgo.Client
	dial           func(ctx context.Context, network, addr string) (net.Conn, error)

	mu      sync.Mutex
	clients map[*kgo.Client]bool
	// addrs contains the known addresses, by "host:port".
	addrs map[string]*address
}

// address is a broker, or a seed address that may lead to any broker.
type address struct {
	// alive is canceled by disconnect, which closes the connections to the address.
	alive      context.Context
	disconnect context.CancelFunc
	// member is set if the cluster has listed the address, most recently at listedAt. dropped is set if the cluster no
	// longer lists it.
	member, dropped bool
	listedAt        time.Time
}

// NewWatcher returns a Watcher for clients with the options. Run must be called.
func NewWatcher(options []kgo.Opt, log *slog.Logger) (*Watcher, error) {
	client, err := New(options...)
	if err != nil {
		return nil, err
	}

	dial := client.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	return &Watcher{
		log:            log,
		metadataClient: client,
		dial:           dial,
		clients:        map[*kgo.Client]bool{},
		addrs:          map[string]*address{},
	}, nil
}

// Options returns the options that each client needs in addition. They must follow the options that were passed to
// NewWatcher.
func (w *Watcher) Options() []kgo.Opt {
	return []kgo.Opt{kgo.DialTLSConfig(nil), kgo.Dialer(w.connect), kgo.WithHooks(w)} // w.dial already does TLS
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

// connect dials a broker, and fails if the broker was dropped. A failed dial makes a client look for another
// coordinator.
func (w *Watcher) connect(ctx context.Context, network, addr string) (net.Conn, error) {
	w.mu.Lock()
	entry := *w.addressLocked(addr)
	w.mu.Unlock()
	droppedErr := &net.OpError{Op: "dial", Net: network, Err: errDropped}
	if entry.dropped {
		return nil, droppedErr
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopCancel := context.AfterFunc(entry.alive, cancel)
	defer stopCancel()

	conn, err := w.dial(ctx, network, addr)
	if err != nil {
		if entry.alive.Err() != nil {
			return nil, droppedErr
		}

		return nil, err
	}

	stopWatching := context.AfterFunc(entry.alive, func() { _ = conn.Close() })
	return watchedConn{Conn: conn, stopWatching: stopWatching}, nil
}

// addressLocked returns the entry of an address, with a context that has not ended. The caller must hold mu.
func (w *Watcher) addressLocked(addr string) *address {
	entry := w.addrs[addr]
	if entry == nil {
		entry = &address{}
		w.addrs[addr] = entry
	}

	if entry.alive == nil || entry.alive.Err() != nil {
		entry.alive, entry.disconnect = context.WithCancel(context.Background())
	}

	return entry
}

// watchedConn is a connection that is closed when its broker is dropped.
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
	var target kmsg.Requestor = w.metadataClient
	var pause time.Duration
	failures := 0
	for backoff.Sleep(ctx, pause) == nil {
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{} // nil means all
		requestCtx, cancel := context.WithTimeout(ctx, pollInterval)
		resp, err := req.RequestWith(requestCtx, target)
		cancel()
		pause = pollInterval
		if err != nil || len(resp.Brokers) == 0 {
			target = w.metadataClient
			pause = pollInterval / 4
			if failures == maxFailedPolls { // the client tries a different broker each time
				w.clearDropped()
			}

			failures++
			continue
		}

		failures = 0
		if target == kmsg.Requestor(w.metadataClient) { // keep polling one broker, which needs only one connection
			broker := resp.Brokers[rand.N(len(resp.Brokers))]
			target = w.metadataClient.Broker(int(broker.NodeID))
		}

		if w.updateBrokers(resp.Brokers) == 1 {
			pause = singleBrokerPollInterval
		}
	}

	return nil
}

// updateBrokers closes the connections to brokers that are no longer listed. It returns the number of brokers that are
// listed or were listed recently.
func (w *Watcher) updateBrokers(brokers []kmsg.MetadataResponseBroker) (members int) {
	w.mu.Lock()
	listed := map[*address]bool{}
	for _, broker := range brokers {
		entry := w.addressLocked(net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))))
		entry.member = true
		entry.dropped = false
		entry.listedAt = time.Now()
		listed[entry] = true
	}

	var newlyDropped []string
	for addr, entry := range w.addrs {
		if entry.dropped && time.Since(entry.listedAt) > droppedExpiry {
			entry.member = false
			entry.dropped = false
		}

		if entry.member {
			members++
		}

		if entry.member && !entry.dropped && !listed[entry] {
			entry.dropped = true
			newlyDropped = append(newlyDropped, addr)
		}
	}

	clients := slices.Collect(maps.Keys(w.clients))
	for _, entry := range w.addrs {
		// This also closes the connections to seed addresses, because they may lead to a dropped broker.
		if len(newlyDropped) > 0 && !listed[entry] {
			entry.disconnect()
		}
	}
	w.mu.Unlock()
	if len(newlyDropped) > 0 {
		w.log.Info("the cluster has dropped brokers; closing the connections to them", "brokers", newlyDropped)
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
