package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"mime"
	"net"
	"net/http"
	"net/http/httptrace"

	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
)

// upstream sends the requests of a route to its backend.
type upstream struct {
	gateway *Gateway
	route   *route
}

var (
	// errBroken means that the answer is not the backend's own, but for example the error page of a proxy.
	errBroken = errors.New("the answer is not the backend's own")
	// errRefused means that a process has refused a repeated command. Another one may have accepted it before.
	errRefused = errors.New("the backend has refused the repeated command")
)

// RoundTrip sends a request to the backend. One that is harmless to repeat is repeated if there is no answer. If a
// proxy answers that the backend does not respond, that counts as no answer.
func (u *upstream) RoundTrip(r *http.Request) (*http.Response, error) {
	c := callOf(r.Context())
	var taken error // the error of the last attempt that may have arrived
	for n := 0; ; n++ {
		resp, err := u.route.backend.transport.RoundTrip(r.WithContext(final{r.Context()}))
		switch {
		case err == nil && broken(resp):
			err = errBroken
		case err == nil && taken != nil && c.route.Command && resp.StatusCode == http.StatusServiceUnavailable:
			err = errRefused
		case err == nil:
			return resp, nil
		}

		if resp != nil {
			discard(resp)
		}
		if !notSent(err) {
			taken = err
		}
		if r.Context().Err() != nil || !c.harmless(err) || !pause(r.Context(), n, taken != nil && c.route.Command) {
			return nil, cmp.Or(taken, err)
		}

		r = c.again(r)
		u.gateway.introduce(c, r) // the signature of the last attempt may have expired
	}
}

// final is a context that hides answers below 200 from ReverseProxy. It would forward them, and then drop every header
// that the gateway has set.
type final struct{ context.Context }

// Value hides the ClientTrace with which ReverseProxy listens for them.
func (f final) Value(key any) any {
	v := f.Context.Value(key)
	if _, listens := v.(*httptrace.ClientTrace); listens {
		return nil
	}

	return v
}

// discard reads an unwanted answer, so that the connection can be reused, but not more than 4 KiB of it.
func discard(resp *http.Response) {
	_, _ = io.CopyN(io.Discard, resp.Body, 4<<10)
	_ = resp.Body.Close()
}

// broken reports whether a proxy answers that the backend does not respond. Errors of the backend itself are problem
// documents.
func broken(resp *http.Response) bool {
	return resp.StatusCode >= http.StatusBadGateway && resp.StatusCode <= http.StatusGatewayTimeout &&
		!isProblem(resp.Header)
}

func isProblem(h http.Header) bool {
	t, _, err := mime.ParseMediaType(h.Get("Content-Type"))
	return err == nil && t == httpproblem.ContentType
}

// notSent reports whether an attempt has certainly not been accepted, because it did not reach a backend, or because
// the backend said so.
func notSent(err error) bool {
	var op *net.OpError
	return errors.Is(err, errRefused) || errors.As(err, &op) && op.Op == "dial"
}
