package kafkaclient

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Connections to a broker that the cluster no longer lists are closed. So are connections to seeds, which may lead to
// that broker. The broker cannot be dialed until it is listed again.
func TestDroppedBroker(t *testing.T) {
	silent := kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
		conn, _ := net.Pipe()
		return conn, nil
	})
	w, err := NewWatcher([]kgo.Opt{silent}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer w.metadataClient.Close()
	both := []kmsg.MetadataResponseBroker{{Host: "stays", Port: 1}, {Host: "freezes", Port: 1}}
	w.updateBrokers(both)
	conns := map[string]net.Conn{}
	for _, addr := range []string{"stays:1", "freezes:1", "seed:1"} {
		if conns[addr], err = w.connect(t.Context(), "tcp", addr); err != nil {
			t.Fatal(err)
		}
		defer conns[addr].Close()
	}

	w.updateBrokers(both[:1])
	for _, addr := range []string{"freezes:1", "seed:1"} {
		if _, err := conns[addr].Read(make([]byte, 1)); err == nil { // it would block
			t.Errorf("%s has responded", addr)
		}
	}

	if !conns["stays:1"].(watchedConn).stopWatching() {
		t.Error("the connection to a healthy broker was cut")
	}

	dial := func(addr string) error {
		conn, err := w.connect(t.Context(), "tcp", addr)
		if err != nil {
			return err
		}

		return conn.Close()
	}
	if err := errors.Join(dial("seed:1"), dial("stays:1")); err != nil || !errors.Is(dial("freezes:1"), errDropped) {
		t.Errorf("while the broker is dropped: got %v and %v, want nil and errDropped", err, dial("freezes:1"))
	}

	w.updateBrokers(both)
	if dial("freezes:1") != nil {
		t.Error("the broker is listed again, but cannot be dialed")
	}

	w.updateBrokers(both[:1])
	w.addrs["freezes:1"].listedAt = time.Now().Add(-2 * droppedExpiry)
	w.updateBrokers(both[:1])
	if dial("freezes:1") != nil {
		t.Error("the address of a dropped broker does not expire")
	}
}
