package tear

import (
	"bytes"
	"context"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Dialer returns the option that makes a client pass each request to observe, with its length, before sending it. An
// error fails the request.
func Dialer(observe func(frame []byte) error) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}

		return observedConn{conn, observe}, nil
	})
}

// Option returns the option that makes a client send its requests through the injector.
func (i *Injector) Option() kgo.Opt {
	return Dialer(func(frame []byte) error {
		i.Observe(frame)
		return nil
	})
}

// observedConn relies on the client writing one whole request at a time.
type observedConn struct {
	net.Conn
	observe func(frame []byte) error
}

func (c observedConn) Write(frame []byte) (int, error) {
	frame = bytes.Clone(frame)
	if err := c.observe(frame); err != nil {
		return 0, err
	}

	return c.Conn.Write(frame)
}

// Header returns the key and the client ID of a request with its length.
func Header(frame []byte) (key kmsg.Key, clientID string) {
	key, _, clientID, _ = split(frame)
	return key, clientID
}

func split(frame []byte) (key kmsg.Key, version int16, clientID string, rest kbin.Reader) {
	rest = kbin.Reader{Src: frame}
	rest.Int32() // the length
	key = kmsg.Key(rest.Int16())
	version = rest.Int16()
	rest.Int32() // the correlation ID
	if id := rest.NullableString(); id != nil {
		clientID = *id
	}

	return key, version, clientID, rest
}

// parse returns a request that can begin or end a transaction, and otherwise nil.
func parse(frame []byte) kmsg.Request {
	key, version, _, rest := split(frame)
	if !slices.Contains([]kmsg.Key{kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.Produce, kmsg.EndTxn}, key) {
		return nil
	}

	req := key.Request()
	req.SetVersion(version)
	if req.IsFlexible() {
		kmsg.SkipTags(&rest)
	}
	if req.ReadFrom(rest.Src) != nil {
		return nil
	}

	return req
}
