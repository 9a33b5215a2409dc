package deadmembers

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// process is a member of the group "g", with an operations port.
type process struct {
	Process
	// owns receives the number of partitions after each assignment, probed a value for each request for the nonce.
	owns   chan int
	probed chan struct{}
	// kill ends the process without leaving the group, as kill -9 does.
	kill func()
}

// join starts a process whose session does not time out during the test.
func join(t *testing.T, brokers []string, instance string) *process {
	t.Helper()
	p := &process{owns: make(chan int, 100), probed: make(chan struct{}, 100)}
	ops := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/nonce" {
			_, _ = io.WriteString(w, p.Nonce)
			p.probed <- struct{}{}
		}
	}))
	p.Process = New("", instance, ops.Listener.Addr().String())
	w := NewWatcher(p.Process, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	owned := 0
	cl, err := kafkaclient.New(kgo.SeedBrokers(brokers...), kgo.ClientID(p.ClientID()), kgo.WithHooks(w),
		kgo.WithContext(ctx),
		kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.Balancers(kgo.CooperativeStickyBalancer()),
		kgo.SessionTimeout(5*time.Minute), kgo.RebalanceTimeout(5*time.Minute),
		kgo.HeartbeatInterval(50*time.Millisecond),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, got map[string][]int32) {
			owned += len(got["t"])
			p.owns <- owned
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, lost map[string][]int32) {
			owned -= len(lost["t"])
		}))
	if err != nil {
		t.Fatal(err)
	}

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = w.Run(ctx, cl)
	}()
	p.kill = func() {
		cancel()
		<-ended
		ops.Close()
		cl.Close()
	}
	t.Cleanup(p.kill)
	return p
}

// await waits until the process owns that many partitions.
func (p *process) await(t *testing.T, partitions int) {
	t.Helper()
	deadline := time.After(30 * time.Second)
	for n := -1; n != partitions; {
		select {
		case n = <-p.owns:
		case <-deadline:
			t.Fatalf("timed out waiting for the process to own %d partitions", partitions)
		}
	}
}

func cluster(t *testing.T) []string {
	t.Helper()
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "t"), kfake.BrokerConfigs(map[string]string{
		"group.initial.rebalance.delay.ms": "0",
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c.ListenAddrs()
}

// The remaining processes take over from a dead process without waiting for its session timeout.
func TestDeadProcessIsRemoved(t *testing.T) {
	brokers := cluster(t)
	first := join(t, brokers, "first")
	first.await(t, 2)
	second := join(t, brokers, "second")
	second.await(t, 1)
	for range 2 { // so that the first response has been read
		<-second.probed
	}

	second.kill()
	first.await(t, 2)
}

// A restarted process does not wait for the session timeout of its predecessor, even if no other process runs.
func TestRestartedProcessIsNotKeptWaiting(t *testing.T) {
	brokers := cluster(t)
	first := join(t, brokers, "same")
	first.await(t, 2)
	first.kill()
	join(t, brokers, "same").await(t, 2)
}

func TestAProcessThatWarmsUpRemovesADeadOwner(t *testing.T) {
	brokers := cluster(t)
	owner := join(t, brokers, "owner")
	owner.await(t, 2)

	client, err := kafkaclient.New(kgo.SeedBrokers(brokers...))
	require.NoError(t, err)
	defer client.Close()
	w := NewWatcher(New("", "cold", "127.0.0.1:1"), slog.New(slog.DiscardHandler))
	w.kafka = client
	w.WatchBeforeJoining("g", func() bool { return true })
	require.NoError(t, w.checkMembers(t.Context()))

	owner.kill()
	for range refusalsForProof {
		require.NoError(t, w.checkMembers(t.Context()))
	}

	join(t, brokers, "cold").await(t, 2)
}

func TestProbe(t *testing.T) {
	t.Parallel()
	w := NewWatcher(New("", "", ""), slog.New(slog.DiscardHandler))
	nonce := New("", "", "").Nonce
	serve := func(status int, body string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}))
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	frozen, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, but there is no response
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	// A client's port has no listener. Unlike a closed port, it cannot be taken by another test.
	client, err := net.Dial("tcp", frozen.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for name, c := range map[string]struct {
		addr string
		want probeResult
	}{
		"a process":             {serve(200, nonce), probeResult{nonce: nonce}},
		"something else":        {serve(200, "welcome"), probeResult{}},
		"something that fails":  {serve(500, nonce), probeResult{}},
		"a frozen process":      {frozen.Addr().String(), probeResult{}},
		"nobody":                {client.LocalAddr().String(), probeResult{refused: true}},
		"an address without IP": {"nobody.invalid:1", probeResult{}},
	} {
		if got := w.probe(t.Context(), c.addr); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
