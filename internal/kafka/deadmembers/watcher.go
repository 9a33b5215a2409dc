package deadmembers

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
)

const (
	// probeInterval is how often peers are probed. A probe is an HTTP request for the peer's nonce.
	probeInterval = time.Second
	// suspectProbeInterval replaces probeInterval after a peer has refused a connection.
	suspectProbeInterval = 200 * time.Millisecond
	// probeTimeout limits a request to a peer.
	probeTimeout = time.Second
	// brokerTimeout limits requests to the brokers.
	brokerTimeout = 5 * time.Second
	// maxNonceBytes limits how much of a peer's response is read.
	maxNonceBytes = 100
)

// Watcher watches the other members of the process's consumer groups, and removes the members that have died. Register
// it as a hook of the process's Kafka clients (kgo.WithHooks), from which it learns the groups.
type Watcher struct {
	log    *slog.Logger
	client *http.Client

	mu      sync.Mutex
	clients map[*kgo.Client]string // the consumer group of each client
	// awaited and isWaiting are the arguments of WatchBeforeJoining.
	awaited   string
	isWaiting func() bool

	// Only Run uses the following fields, so they need no lock.
	kafka    *kgo.Client
	detector *detector
	// groups contains the members of each group. described contains the group's generation at the time when the members
	// were read. Members are read again only when the generation changes, so a stable group causes no traffic.
	groups    map[string][]member
	described map[string]int32
}

// NewWatcher returns a Watcher for the process self, whose Kafka clients must have its client ID.
func NewWatcher(self Process, log *slog.Logger) *Watcher {
	return &Watcher{
		log:       log,
		detector:  newDetector(self),
		clients:   map[*kgo.Client]string{},
		groups:    map[string][]member{},
		described: map[string]int32{},
		// Each request needs a new connection, because only a new connection can be refused.
		client: &http.Client{Timeout: probeTimeout, Transport: &http.Transport{DisableKeepAlives: true}},
	}
}

// OnClientReady implements kafkaclient.HookClientReady.
func (w *Watcher) OnClientReady(client *kgo.Client) {
	if group, _ := client.OptValue(kgo.ConsumerGroup).(string); group != "" {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.clients[client] = group
	}
}

// OnClientClosed implements kgo.HookClientClosed.
func (w *Watcher) OnClientClosed(cl *kgo.Client) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.clients, cl)
}

// WatchBeforeJoining also watches a group while isWaiting reports that this process is about to join it. Otherwise
// there could be no proof for the death of a member that dies during that time.
func (w *Watcher) WatchBeforeJoining(group string, isWaiting func() bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.awaited = group
	w.isWaiting = isWaiting
}

// awaitedGroup returns the group that this process is about to join, or "".
func (w *Watcher) awaitedGroup() string {
	w.mu.Lock()
	group, isWaiting := w.awaited, w.isWaiting
	w.mu.Unlock()
	if group == "" || !isWaiting() {
		return ""
	}

	return group
}

// Run watches until ctx ends, and then returns nil. kafka is any client for the same brokers. A failed check is retried
// after a second.
func (w *Watcher) Run(ctx context.Context, kafka *kgo.Client) error {
	w.kafka = kafka
	for {
		wait := probeInterval
		if w.detector.hasSuspect() {
			wait = suspectProbeInterval
		}
		if backoff.Sleep(ctx, wait) != nil {
			return nil
		}

		if err := w.checkMembers(ctx); err != nil && ctx.Err() == nil {
			w.log.Debug("cannot look for dead members of the consumer groups", "error", err)
		}
	}
}

// generations returns the generation of each group, a number that Kafka raises with each rebalance. It is negative
// while this process has not joined the group yet.
func (w *Watcher) generations() map[string]int32 {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := map[string]int32{}
	for client, group := range w.clients {
		_, generation := client.GroupMetadata()
		if latest, ok := out[group]; !ok || generation > latest {
			out[group] = generation
		}
	}

	return out
}

// checkMembers probes the peers once, and removes the processes that are proven to be dead.
func (w *Watcher) checkMembers(ctx context.Context) error {
	w.detector.awaited = w.awaitedGroup()
	generations := w.generations()
	if w.detector.awaited != "" {
		generations[w.detector.awaited] = -1
	}

	maps.DeleteFunc(w.groups, func(group string, _ []member) bool {
		_, isMember := generations[group]
		return !isMember
	})
	var changed []string
	for group, generation := range generations {
		// Read the members if they are unknown or the group has rebalanced. Also read them while this process has not
		// joined yet, because the group may be waiting for dead members.
		if _, known := w.groups[group]; !known || generation < 0 || generation != w.described[group] {
			changed = append(changed, group)
		}
	}

	if err := w.describe(ctx, changed); err != nil {
		return err
	}

	maps.Copy(w.described, generations)

	var dead []Process
	for _, members := range w.groups {
		for _, m := range members {
			if w.detector.replaces(m.Process) {
				dead = append(dead, m.Process)
			}
		}
	}

	peers := w.detector.peers(w.groups, time.Now())
	results := make([]probeResult, len(peers))
	var probing sync.WaitGroup
	for i, p := range peers {
		probing.Go(func() { results[i] = w.probe(ctx, p.addr) })
	}

	probing.Wait()
	for i, p := range peers {
		if w.detector.recordProbe(p, results[i]) {
			dead = append(dead, p.Process)
		}
	}

	if len(dead) == 0 || ctx.Err() != nil {
		return nil
	}

	return w.remove(ctx, dead)
}

// describe reads the members of the groups from Kafka, and stores them in w.groups.
func (w *Watcher) describe(ctx context.Context, groups []string) error {
	if len(groups) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	described, err := kadm.NewClient(w.kafka).DescribeGroups(ctx, groups...)
	if err != nil {
		return err
	}

	for group, description := range described {
		// the group does not exist yet, or its coordinator is moving; the next check retries
		if description.Err != nil {
			delete(w.groups, group)
			continue
		}

		members := make([]member, 0, len(description.Members))
		for _, groupMember := range description.Members {
			if process, ok := Parse(groupMember.ClientID); ok {
				members = append(members, member{
					Process: process,
					id:      groupMember.MemberID,
					host:    hostOf(groupMember.ClientHost),
				})
			}
		}

		w.groups[group] = members
		if process, ok := w.detector.findRejoined(group, members, time.Now()); ok {
			w.log.Warn("a process was removed from a consumer group although it lives; for a while, only session "+
				"timeouts remove members",
				"group", group, "instance", process.Instance, "ops", process.Ops, "for", removalPause)
		}
	}

	return nil
}

// hostOf parses a client's host as brokers write it: "name/address" or "/address".
func hostOf(text string) netip.Addr {
	text = text[strings.LastIndexByte(text, '/')+1:]
	if addrPort, err := netip.ParseAddrPort(text); err == nil { // the embedded Kafka adds the port
		return addrPort.Addr().Unmap()
	}

	addr, _ := netip.ParseAddr(text) // on failure, the zero value matches no real host
	return addr.Unmap()
}

// probe requests the nonce of the process at addr.
func (w *Watcher) probe(ctx context.Context, addr string) probeResult {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/nonce", nil)
	if err != nil {
		return probeResult{}
	}

	resp, err := w.client.Do(req)
	if err != nil {
		return probeResult{refused: errors.Is(err, syscall.ECONNREFUSED)}
	}
	defer resp.Body.Close()
	nonce, err := io.ReadAll(io.LimitReader(resp.Body, maxNonceBytes))
	if err != nil || resp.StatusCode != http.StatusOK || uuid.Validate(string(nonce)) != nil {
		return probeResult{}
	}

	return probeResult{nonce: string(nonce)}
}

// remove removes dead processes from all groups. It reads the members again, because members may have left or joined
// meanwhile.
func (w *Watcher) remove(ctx context.Context, dead []Process) error {
	if err := w.describe(ctx, slices.Collect(maps.Keys(w.groups))); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	var errs []error
	for group, members := range w.groups {
		ids := w.detector.toRemove(group, members, dead, time.Now())
		if len(ids) == 0 {
			continue
		}

		if err := txn.Remove(ctx, w.kafka, group, "its process has died", ids...); err != nil {
			errs = append(errs, err)
			continue
		}

		w.log.Warn("removed a dead process from a consumer group", "group", group, "members", ids)
	}

	return errors.Join(errs...)
}
