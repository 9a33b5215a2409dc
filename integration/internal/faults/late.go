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

// LateRequest describes a fault in which a transactional request gets no response and reaches the broker later.
type LateRequest struct {
	// IDContains selects the producers whose transactional ID contains this text.
	IDContains string
	// Key is the kind of request that is delayed.
	Key kmsg.Key
	// Aborts selects an aborted transaction. The proxy causes the abort by making the offset commit invalid. Key must
	// be EndTxn.
	Aborts bool
	// Doubled delivers the request on time as well as late.
	Doubled bool
	// At is when the late request arrives. It arrives late only once, because a second delivery could undo the harm of
	// the first.
	At Moment
}

// Moment identifies a request of the same producer. The late request arrives just before that request.
type Moment int

// The moments.
const (
	// OwnEnd is the request that ends the late request's own transaction.
	OwnEnd Moment = iota
	// NextOffsets is the request that adds the offsets to the next transaction, whose records have been written.
	NextOffsets
	// NextEnd is the request that ends the next transaction.
	NextEnd
)

// momentKeys maps each moment to the kind of its request.
var momentKeys = [...]kmsg.Key{OwnEnd: kmsg.EndTxn, NextOffsets: kmsg.AddOffsetsToTxn, NextEnd: kmsg.EndTxn}

// Proxy sits in front of a broker and injects faults. The broker must advertise the proxy's address.
type Proxy struct {
	listener net.Listener

	mu     sync.Mutex
	broker string
	// fault is the fault that is being injected, or nil.
	fault *LateRequest
	// held is the delayed request, once the proxy has seen it.
	held []byte
	// id is the transactional ID of the delayed request.
	id string
	// next is the moment that the proxy expects next.
	next Moment
	// done is closed after the last moment.
	done chan struct{}
}

// NewProxy starts a proxy that listens until the test ends.
func NewProxy(t testing.TB) *Proxy {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	proxy := &Proxy{listener: ln}
	var serving sync.WaitGroup
	t.Cleanup(func() { _ = ln.Close(); serving.Wait() })
	ctx, stop := context.WithCancel(context.Background())
	t.Cleanup(stop)
	serving.Go(func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}

			serving.Go(func() { proxy.serve(ctx, client) })
		}
	})
	return proxy
}

// Addr returns the address that the proxy listens on.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Forward sets the broker's address.
func (p *Proxy) Forward(broker string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.broker = broker
}

// Inject applies the fault to the next matching request. The returned channel is closed when the following transaction
// ends.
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

// serve forwards the requests and responses of one client connection.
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

// decide returns a request to deliver first, on a separate connection, and the request to forward afterwards. If
// forward is nil, the caller closes the connection.
func (p *Proxy) decide(frame []byte) (deliverFirst, forward []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	header, req, id := parse(frame)
	fault := p.fault
	if fault == nil || id == "" || !strings.Contains(id, fault.IDContains) {
		return nil, frame
	}

	key := kmsg.Key(req.Key())
	if p.held != nil {
		if id != p.id || key != momentKeys[p.next] {
			return nil, frame
		}
		if p.next == fault.At {
			deliverFirst = p.held
		}

		p.next++
		if p.next > NextEnd {
			p.fault = nil
			close(p.done)
		}

		return deliverFirst, frame
	}

	switch r := req.(type) {
	case *kmsg.TxnOffsetCommitRequest:
		if fault.Aborts {
			r.Generation++ // the broker rejects the wrong generation, so the producer aborts
			return nil, r.AppendTo(header)
		}
	case *kmsg.EndTxnRequest:
		// Ignore a commit if the fault is for an abort, and the other way round.
		if r.Commit == fault.Aborts {
			return nil, frame
		}
	}

	if key != fault.Key {
		return nil, frame
	}

	p.held, p.id = frame, id
	if fault.Doubled {
		return frame, nil
	}

	return nil, nil
}

// deliver sends a request and drops its response.
func (p *Proxy) deliver(ctx context.Context, frame []byte) {
	conn, err := p.dial(ctx)
	if err != nil {
		return
	}
	defer conn.Close()

	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := conn.Write(frame); err != nil {
		return
	}

	_, _ = readFrame(conn)
}

const (
	// lengthBytes is the size of the length prefix of a message.
	lengthBytes = 4
	// maxFrameBytes limits the size of a message.
	maxFrameBytes = 100 << 20
)

// readFrame reads a message, including its length prefix.
func readFrame(r io.Reader) ([]byte, error) {
	frame := make([]byte, lengthBytes)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}

	size := binary.BigEndian.Uint32(frame)
	if size > maxFrameBytes {
		return nil, errors.New("this is not Kafka's protocol")
	}

	frame = append(frame, make([]byte, size)...)
	_, err := io.ReadFull(r, frame[lengthBytes:])
	return frame, err
}

// parse returns a copy of the bytes before the request's body, the decoded request, and its transactional ID. The ID is
// empty if the request is not transactional.
func parse(frame []byte) (header []byte, req kmsg.Request, id string) {
	r := kbin.Reader{Src: frame[lengthBytes:]}
	req = kmsg.RequestForKey(r.Int16())
	req.SetVersion(r.Int16())
	r.Int32()          // correlation ID
	r.NullableString() // client ID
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
