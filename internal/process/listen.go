package process

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// Listen opens the port at addr. key names the setting that addr comes from, such as "http.addr". If addr is the
// default and is in use, Listen takes the next free port. It never changes an address that was set explicitly.
func (h *Host) Listen(key, addr string) (net.Listener, error) {
	setting := h.Settings.Name(key)
	listener, err := net.Listen("tcp", addr)
	if errors.Is(err, syscall.EADDRINUSE) && h.Settings.Source(key) == config.FromDefault {
		listener, err = listenOnNextFreePort(addr)
		if err == nil {
			h.Log.Info("another process uses the default port: taking the next that is free",
				"setting", setting, "default", addr, "address", listener.Addr())
		}
	}

	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("%w: address %s is in use: stop the program that uses it, or choose another with %s",
			event.ErrConfig, addr, setting)
	}

	if err != nil {
		return nil, fmt.Errorf("%w: listen on %s, from %s: %w", event.ErrConfig, addr, setting, err)
	}

	// Normally the server closes the listener, but not if the start fails before the server runs.
	h.Group.Defer("port "+addr, func() { _ = listener.Close() })
	return listener, nil
}

// listenOnNextFreePort opens the first free port above the port of addr. addr is a default, so it is valid.
func listenOnNextFreePort(addr string) (net.Listener, error) {
	host, portText, _ := net.SplitHostPort(addr)
	port, _ := strconv.Atoi(portText)
	for {
		port++
		listener, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
		if !errors.Is(err, syscall.EADDRINUSE) {
			return listener, err
		}
	}
}
