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
	// IDContains and IDSuffix select the producers whose transactional ID contains the first text and ends with the
	// second.
	IDContains, IDSuffix string
	// Key is the kind of request that is delayed.
	Key kmsg.Key
	// Aborts selects an aborted transaction. The proxy causes the abort by making the offset commit invalid. Key must
	// be InitProducerID, with which a session aborts.
	Aborts bool
	// Doubled delivers the request on time as well as late.
	Doubled bool
	// At is when the late request arrives. It arrives late only once, because a second delivery could undo the harm of
	// the first.
	At Moment
}

// Moment identifies a request of the same session, whose two transactional IDs take turns. The late request arrives
// just before that request.
type Moment int

// The moments, in the order in which they occur.
const (
	// OwnEnd is the request that ends the late request's own transaction.
	OwnEnd Moment = iota
	// BetweenIDs is the session's first request after that transaction.
	BetweenIDs
	// OtherEnd is the request that ends the transaction of the other ID.
	OtherEnd
	// NextOffsets is the request that adds the offsets to the next transaction of the same ID, whose records have been
	// written.
	NextOffsets
	// NextEnd is the request that ends that transaction.
	NextEnd
)

// matches reports whether a request with the given key and transactional ID is the moment for a late request of lateID.
func (m Moment) matches(key kmsg.Key, id, lateID string) bool {
	session := lateID[:strings.LastIndexByte(lateID, '.')+1]
	if !strings.HasPrefix(id, session) {
		return false
	}

	switch m {
	case OwnEnd:
		return id == lateID && (key == kmsg.EndTxn || key == kmsg.InitProducerID)
	case BetweenIDs:
		return true
	case OtherEnd:
		return id != lateID && key == kmsg.EndTxn
	case NextOffsets:
		return id == lateID && key == kmsg.AddOffsetsToTxn
	default:
		return id == lateID && key == kmsg.EndTxn
	}
}

// Proxy sits in front of a broker and injects faults. The broker must advertise the proxy's address.
type Proxy struct {
	listener net.Listener
	// filter gets each request with its length. If it returns an error, the connection is closed.
	filter func(frame []byte) error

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
	return NewFilter(t, "127.0.0.1", func([]byte) error { return nil })
}

// NewFilter is like NewProxy, but listens on a host, and passes each request to a function that can delay or change it.
// An error closes the connection.
func NewFilter(t testing.TB, host string, filter func(frame []byte) error) *Proxy {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}

	proxy := &Proxy{listener: ln, filter: filter}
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

// Inject applies the fault to the next matching request. The returned channel is closed after the last moment.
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
		if err != nil || p.filter(frame) != nil {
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
		if !p.next.matches(key, id, p.id) {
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

	if !strings.HasSuffix(id, fault.IDSuffix) {
		return nil, frame
	}
	if commit, ok := req.(*kmsg.TxnOffsetCommitRequest); ok && fault.Aborts {
		commit.Generation++ // the broker rejects the wrong generation, so the producer aborts
		return nil, commit.AppendTo(header)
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

// Request is a decoded request to a broker.
type Request struct {
	kmsg.Request
	// TransactionalID is empty if the request is not transactional.
	TransactionalID string
	// Frame is the request as it is sent, with its length.
	Frame []byte
}

// ParseRequest decodes a request, including its length prefix.
func ParseRequest(frame []byte) Request {
	_, req, id := parse(frame)
	return Request{Request: req, TransactionalID: id, Frame: frame}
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
	case *kmsg.InitProducerIDRequest:
		if r.TransactionalID != nil {
			id = *r.TransactionalID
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
