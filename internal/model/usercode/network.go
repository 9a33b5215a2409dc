package usercode

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
)

// annotateBlocked adds a hint to the error of a connection that a network policy may have blocked. A policy drops the
// packets, so the error itself shows only a timeout.
func annotateBlocked(err error) error {
	connection, isConnection := errors.AsType[*net.OpError](err)
	request, isRequest := errors.AsType[*url.Error](err)
	mayBeBlocked := (isConnection && connection.Op == "dial") || (isRequest && request.Timeout())
	if !mayBeBlocked || os.Getenv("KUBERNETES_SERVICE_HOST") == "" {
		return err
	}

	return fmt.Errorf("%w (if no call succeeds, allow the destination in the chart's networkPolicy.extraEgress)", err)
}
