package kafkaserver

import (
	"net"
	"sync"
)

// listener is the broker's listening socket. kfake advertises the address that its listener reports, and clients cannot
// dial "::" or "0.0.0.0", so Addr returns the loopback address for those.
//
// The listener accepts no connections until open is called. The reason is that kfake serves as soon as it is created,
// but journalCommits can be installed only afterwards, and must not miss a commit.
type listener struct {
	net.Listener
	advertised *net.TCPAddr
	opened     chan struct{}
	open       func() // closes opened, once
}

func newListener(ln net.Listener) *listener {
	tcp := *ln.Addr().(*net.TCPAddr)
	if tcp.IP.IsUnspecified() {
		tcp.IP = net.IPv4(127, 0, 0, 1)
	}

	opened := make(chan struct{})
	return &listener{Listener: ln, advertised: &tcp, opened: opened, open: sync.OnceFunc(func() { close(opened) })}
}

func (l *listener) Accept() (net.Conn, error) {
	<-l.opened
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}

	return newLingeringConn(conn), nil
}

func (l *listener) Close() error {
	err := l.Listener.Close()
	l.open() // so that Accept returns the listener's error
	return err
}

func (l *listener) Addr() net.Addr { return l.advertised }

func (l *listener) port() int { return l.advertised.Port }

// listen is kfake's listen function. It returns the existing socket, because kfake would always bind to 127.0.0.1.
func (l *listener) listen(_, _ string) (net.Listener, error) { return l, nil }
