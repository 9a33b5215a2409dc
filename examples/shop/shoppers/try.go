package shoppers

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

const (
	// startTimeout limits the wait until all parts of the shop have seen that an experiment has started.
	startTimeout = 10 * time.Second
	// pollInterval is the interval between two checks during that wait.
	pollInterval = 20 * time.Millisecond
)

// Try sends the customers to a shop that runs an experiment on orders by customer. If the experiment has just been
// started, Try waits until the shop assigns variants.
func (v *Visits) Try(ctx context.Context, shop Server, id string) (Report, error) {
	experiment, err := shop.waitForExperiment(ctx, id)
	if err != nil {
		return Report{}, err
	}

	if experiment.Status != "running" || experiment.Plan.Aggregate != order.Name || experiment.Plan.Unit != "customer" {
		return Report{}, fmt.Errorf("experiment %s is %s, on %q by %s; start one on order by customer",
			id, experiment.Status, experiment.Plan.Aggregate, experiment.Plan.Unit)
	}

	v.Occasion = id
	v.Variant = func(customer string) string {
		variant, _ := experiment.Plan.Variant(id, customer)
		return cmp.Or(variant, order.V1)
	}
	v.Send = func(ctx context.Context, lines []byte) ([]byte, error) {
		return shop.send(ctx, http.MethodPost, "/v1/commands", "application/x-ndjson", lines)
	}
	return v.Run(ctx)
}

// Server is the HTTP API of a shop, such as http://localhost:8080, with an access token.
type Server struct{ Server, Token string }

// waitForExperiment returns the state of an experiment once it is running everywhere, or has stopped, or startTimeout
// has passed.
func (s Server) waitForExperiment(ctx context.Context, id string) (experiments.State, error) {
	var experiment experiments.State       // from the read model
	var assignment struct{ Status string } // from the component that assigns variants to commands
	began := time.Now()
	for {
		if err := s.get(ctx, "/v1/experiments/"+id, &experiment); err != nil {
			return experiments.State{}, err
		}

		if err := s.get(ctx, "/v1/experiments/"+id+"/assignment?unit=shopper", &assignment); err != nil {
			return experiments.State{}, err
		}

		running := experiment.Status == "running" && assignment.Status == "running"
		if running || experiment.Status == "stopped" || time.Since(began) > startTimeout {
			return experiment, nil
		}

		select {
		case <-ctx.Done():
			return experiments.State{}, ctx.Err()
		case <-time.After(pollInterval):
		}
	}
}

func (s Server) get(ctx context.Context, path string, out any) error {
	text, err := s.send(ctx, http.MethodGet, path, "", nil)
	if err != nil {
		return err
	}

	return json.Unmarshal(text, out)
}

// send sends a request and returns the body of the response. If the request is rate-limited, it waits and retries.
func (s Server) send(ctx context.Context, method, path, contentType string, body []byte) ([]byte, error) {
	for {
		text, wait, err := s.sendOnce(ctx, method, path, contentType, body)
		if wait == 0 {
			return text, err
		}

		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(wait):
		}
	}
}

// sendOnce sends a request. If the request is rate-limited, wait is the time after which it may be sent again.
func (s Server) sendOnce(
	ctx context.Context,
	method, path, contentType string,
	body []byte,
) (text []byte, wait time.Duration, err error) {
	request, err := http.NewRequestWithContext(ctx, method, s.Server+path, bytes.NewReader(body))
	if err != nil {
		return nil, 0, err
	}

	request.Header.Set("Authorization", "Bearer "+s.Token)
	request.Header.Set("Content-Type", contentType)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, 0, err
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	if err != nil || response.StatusCode == http.StatusOK {
		return text, 0, err
	}

	if response.StatusCode == http.StatusTooManyRequests {
		seconds, _ := strconv.Atoi(response.Header.Get("Retry-After")) // without the header, wait one second
		wait = time.Duration(max(1, seconds)) * time.Second
	}

	return nil, wait, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
}
