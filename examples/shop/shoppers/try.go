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
	"github.com/cqrsflow/cqrsflow/experiments"
)

// startTimeout is how long an experiment that has been started may take until every part of the shop knows it.
const startTimeout = 10 * time.Second

// Try lets the customers come to a shop that runs an experiment on orders by customer. If the experiment has just been
// started, it waits until the shop assigns variants.
func (v *Visits) Try(ctx context.Context, shop Server, id string) (r Report, err error) {
	var x experiments.State           // from the read model
	var shown struct{ Status string } // from what assigns variants to commands
	for began := time.Now(); ; {
		if err := shop.get(ctx, "/v1/experiments/"+id, &x); err != nil {
			return r, err
		}

		if err := shop.get(ctx, "/v1/experiments/"+id+"/assignment?unit=shopper", &shown); err != nil {
			return r, err
		}

		if x.Status == "running" && shown.Status == "running" || x.Status == "stopped" ||
			time.Since(began) > startTimeout {
			break
		}

		select {
		case <-ctx.Done():
			return r, ctx.Err()
		case <-time.After(20 * time.Millisecond):
		}
	}

	if x.Status != "running" || x.Plan.Aggregate != order.Name || x.Plan.Unit != "customer" {
		return r, fmt.Errorf("experiment %s is %s, on %q by %s; start one on order by customer",
			id, x.Status, x.Plan.Aggregate, x.Plan.Unit)
	}

	v.Occasion = id
	v.Variant = func(customer string) string {
		variant, _ := x.Plan.Variant(id, customer)
		return cmp.Or(variant, order.V1)
	}
	v.Send = func(ctx context.Context, lines []byte) ([]byte, error) {
		return shop.ask(ctx, http.MethodPost, "/v1/commands", "application/x-ndjson", lines)
	}
	return v.Run(ctx)
}

// Server is the HTTP API of a shop, such as http://localhost:8080, with an access token.
type Server struct{ Server, Token string }

func (s Server) get(ctx context.Context, path string, out any) error {
	text, err := s.ask(ctx, http.MethodGet, path, "", nil)
	if err != nil {
		return err
	}

	return json.Unmarshal(text, out)
}

// ask sends a request, and again as soon as it may if there were too many.
func (s Server) ask(ctx context.Context, method, path, contentType string, body []byte) ([]byte, error) {
	for {
		text, wait, err := s.once(ctx, method, path, contentType, body)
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

func (s Server) once(
	ctx context.Context,
	method, path, contentType string,
	body []byte,
) (text []byte, wait time.Duration, err error) {
	r, err := http.NewRequestWithContext(ctx, method, s.Server+path, bytes.NewReader(body))
	if err != nil {
		return nil, 0, err
	}

	r.Header.Set("Authorization", "Bearer "+s.Token)
	r.Header.Set("Content-Type", contentType)
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, 0, err
	}
	defer answer.Body.Close()
	if text, err = io.ReadAll(answer.Body); err != nil || answer.StatusCode == http.StatusOK {
		return text, 0, err
	}

	if answer.StatusCode == http.StatusTooManyRequests {
		seconds, _ := strconv.Atoi(answer.Header.Get("Retry-After")) // without it, a second must do
		wait = time.Duration(max(1, seconds)) * time.Second
	}

	return nil, wait, fmt.Errorf("%s %s: %s: %s", method, path, answer.Status, text)
}
