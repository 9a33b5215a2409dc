package faults

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// LateRequest describes a transactional request that gets no response, and arrives later.
type LateRequest struct {
	// IDContains is a part of the transactional ID.
	IDContains string
	Key        kmsg.Key
	// Aborts chooses a transaction that is aborted, because the proxy spoils its offsets. Key must be EndTxn.
	Aborts bool
	// Doubled lets the request arrive in time as well.
	Doubled bool
	// At is when it arrives. It does so only once, because a second time could undo the harm of the first.
	At Moment
}

// Moment is the request of the same producer before which a late one arrives.
type Moment int

// The moments.
const (
	// OwnEnd ends the late request's own transaction.
	OwnEnd Moment = iota
	// NextOffsets adds the offsets to the next transaction, whose records have been written.
	NextOffsets
	// NextEnd ends that.
	NextEnd
)

// Proxy is in front of a broker that advertises its address.
type Proxy struct {
	listener net.Listener

	mu     sync.Mutex
	broker string
	// fault is nil if none is being injected. held is its request once it has been seen, id its transactional ID, and
	// next the moment to come.
	fault *LateRequest
	held  []byte
	id    string
	next  Moment
	done  chan struct{}
}

// NewProxy listens until the test ends.
func NewProxy(t testing.TB) *Proxy {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	p := &Proxy{listener: l}
	var serving sync.WaitGroup
	t.Cleanup(func() { _ = l.Close(); serving.Wait() })
	ctx, stop := context.WithCancel(context.Background())
	t.Cleanup(stop)
	serving.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			serving.Go(func() { p.serve(ctx, client) })
		}
	})
	return p
}

// Addr returns its address.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Forward sets the broker's address.
func (p *Proxy) Forward(broker string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.broker = broker
}

// Inject applies a fault to the next such request. The channel is closed when the transaction after it ends.
func (p *Proxy) Inject(l LateRequest) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fault = &l
	p.held = nil
	p.next = OwnEnd
	p.done = make(chan struct{})
	return p.done
}

func (p *Proxy) dial(ctx context.Context) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return new(net.Dialer).DialContext(ctx, "tcp", p.broker)
}

func (p *Proxy) serve(ctx context.Context, client net.Conn) {
	defer client.Close()
	defer context.AfterFunc(ctx, func() { _ = client.Close() })()
	broker, err := p.dial(ctx)
	if err != nil {
		return
	}

	var responses sync.WaitGroup
	defer responses.Wait()
	defer broker.Close()
	responses.Go(func() { _, _ = io.Copy(client, broker); _ = client.Close() })
	for {
		frame, err := readFrame(client)
		if err != nil {
			return
		}

		before, forward := p.decide(frame)
		if before != nil {
			p.deliver(ctx, before)
		}
		if forward == nil {
			return
		}

		if _, err := broker.Write(forward); err != nil {
			return
		}
	}
}

// decide returns what to deliver first, on a connection of its own, and what to forward then; nil to cut the
// connection.
func (p *Proxy) decide(frame []byte) (before, forward []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	header, req, id := parse(frame)
	f := p.fault
	if f == nil || id == "" || !strings.Contains(id, f.IDContains) {
		return nil, frame
	}

	key := kmsg.Key(req.Key())
	if p.held != nil {
		if id != p.id || key != [...]kmsg.Key{kmsg.EndTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn}[p.next] {
			return nil, frame
		}
		if p.next == f.At {
			before = p.held
		}

		p.next++
		if p.next > NextEnd {
			p.fault = nil
			close(p.done)
		}

		return before, frame
	}

	switch r := req.(type) {
	case *kmsg.TxnOffsetCommitRequest:
		if f.Aborts {
			r.Generation++
			return nil, r.AppendTo(header)
		}
	case *kmsg.EndTxnRequest:
		if r.Commit == f.Aborts {
			return nil, frame
		}
	}

	if key != f.Key {
		return nil, frame
	}

	p.held, p.id = frame, id
	if f.Doubled {
		return frame, nil
	}

	return nil, nil
}

// deliver sends a request and drops its response.
func (p *Proxy) deliver(ctx context.Context, frame []byte) {
	if conn, err := p.dial(ctx); err == nil {
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
		if _, err := conn.Write(frame); err == nil {
			_, _ = readFrame(conn)
		}
	}
}

// readFrame reads a message with its length.
func readFrame(r io.Reader) ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}

	size := binary.BigEndian.Uint32(frame)
	if size > 100<<20 {
		return nil, errors.New("this is not Kafka's protocol")
	}

	frame = append(frame, make([]byte, size)...)
	_, err := io.ReadFull(r, frame[4:])
	return frame, err
}

// parse returns a copy of what precedes a request's body, the request, and its transactional ID, which is empty if it
// is not transactional.
func parse(frame []byte) (header []byte, req kmsg.Request, id string) {
	r := kbin.Reader{Src: frame[4:]}
	req = kmsg.RequestForKey(r.Int16())
	req.SetVersion(r.Int16())
	r.Int32()
	r.NullableString()
	if req.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if req.ReadFrom(r.Src) != nil {
		return nil, req, ""
	}

	switch r := req.(type) {
	case *kmsg.ProduceRequest:
		if r.TransactionID != nil {
			id = *r.TransactionID
		}
	case *kmsg.AddPartitionsToTxnRequest:
		id = r.TransactionalID
	case *kmsg.AddOffsetsToTxnRequest:
		id = r.TransactionalID
	case *kmsg.TxnOffsetCommitRequest:
		id = r.TransactionalID
	case *kmsg.EndTxnRequest:
		id = r.TransactionalID
	}

	return append([]byte{}, frame[:len(frame)-len(r.Src)]...), req, id
}
