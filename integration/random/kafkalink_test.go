//go:build integration || full

package random_test

import (
	"encoding/binary"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
)

// kafkaLink is the link between a process and all brokers. It reads the requests, so that a fault can begin at one.
type kafkaLink struct {
	*link
	// interceptor gets each request, unless it is nil. It must call forward, or return an error.
	interceptor atomic.Pointer[interceptor]
}

type interceptor func(req faults.Request, forward func() error) error

func newKafkaLink(t *testing.T) *kafkaLink {
	l := &kafkaLink{}
	l.link = newLink(t, l.connectToBroker)
	return l
}

// connectToBroker connects to the address that the program sends in its first line.
func (l *kafkaLink) connectToBroker(client net.Conn) (net.Conn, error) {
	var address string
	if _, err := fmt.Fscanln(client, &address); err != nil {
		return nil, err
	}

	broker, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}

	return &brokerConn{Conn: broker, link: l}, nil
}

// intercept passes the requests to a function until stop is called. It replaces an earlier function.
func (l *kafkaLink) intercept(i interceptor) (stop func()) {
	l.interceptor.Store(&i)
	return func() { l.interceptor.CompareAndSwap(&i, nil) }
}

// brokerConn is a connection to a broker that writes only whole requests.
type brokerConn struct {
	net.Conn
	link *kafkaLink
	// unsent has the beginning of the next request.
	unsent []byte
}

func (c *brokerConn) Write(data []byte) (int, error) {
	const lengthBytes = 4
	c.unsent = append(c.unsent, data...)
	for len(c.unsent) >= lengthBytes {
		size := lengthBytes + int(binary.BigEndian.Uint32(c.unsent))
		if len(c.unsent) < size {
			break
		}

		if err := c.send(c.unsent[:size]); err != nil {
			return 0, err
		}

		c.unsent = c.unsent[size:]
	}

	return len(data), nil
}

func (c *brokerConn) send(frame []byte) error {
	forward := func() error {
		_, err := c.Conn.Write(frame)
		return err
	}
	if intercept := c.link.interceptor.Load(); intercept != nil {
		return (*intercept)(faults.ParseRequest(frame), forward)
	}

	return forward()
}
