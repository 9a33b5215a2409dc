package measure

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
)

// httpClient keeps enough idle connections for all concurrent clients, so that no measurement includes connecting.
var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 4096}}

// request is a request to a process of the program. It is a POST if it has a body, and otherwise a GET.
type request struct {
	process, path string
	header        http.Header
	body          []byte
}

// call sends a request, copies the body of the response to w, and returns its header. It fails if the response has
// another status than the wanted one.
func (p *pipeline) call(ctx context.Context, r request, want int, w io.Writer) (http.Header, error) {
	method := http.MethodGet
	if r.body != nil {
		method = http.MethodPost
	}

	url := "http://" + p.addresses[r.process] + r.path
	outgoing, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}

	outgoing.Header = r.header
	response, err := httpClient.Do(outgoing)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	if response.StatusCode != want {
		text, _ := io.ReadAll(response.Body) // only for the message
		return nil, fmt.Errorf("%s responds to %s %s with %d instead of %d: %s",
			r.process, method, r.path, response.StatusCode, want, text)
	}

	_, err = io.Copy(w, response.Body)
	return response.Header, err
}

// reserveAddresses chooses the addresses at which processes will serve HTTP.
func (p *pipeline) reserveAddresses(processes ...string) error {
	free, err := freeAddresses(len(processes))
	if err != nil {
		return err
	}

	p.addresses = map[string]string{}
	for i, name := range processes {
		p.addresses[name] = free[i]
	}

	return nil
}

// awaitResponse repeats a request until the response has the wanted status.
func (p *pipeline) awaitResponse(ctx context.Context, r request, want int) error {
	return awaitServer(ctx, "the process "+r.process, func(ctx context.Context) error {
		_, err := p.call(ctx, r, want, io.Discard)
		return err
	})
}
