//go:build integration || full

package cli

import (
	"encoding/hex"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	metricscollector "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// spans is a collector that accepts OTLP over HTTP.
type spans struct {
	url  string
	news chan struct{}
	mu   sync.Mutex
	all  []*tracepb.Span
	// metrics are the names of the metrics that have come, and services the names of the senders.
	metrics, services map[string]bool
}

func collect(t *testing.T) *spans {
	t.Helper()
	c := &spans{news: make(chan struct{}, 1), metrics: map[string]bool{}, services: map[string]bool{}}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		var req collector.ExportTraceServiceRequest
		var metrics metricscollector.ExportMetricsServiceRequest
		known := true
		switch {
		case err != nil:
		case r.URL.Path == "/v1/traces":
			err = proto.Unmarshal(body, &req)
		case r.URL.Path == "/v1/metrics":
			err = proto.Unmarshal(body, &metrics)
		default:
			known = false
		}

		if err != nil || !known {
			t.Errorf("%s: %v", r.URL.Path, err)
			http.Error(w, "no", http.StatusBadRequest)
			return
		}

		c.mu.Lock()
		defer c.mu.Unlock()
		for _, of := range metrics.ResourceMetrics {
			c.from(of.Resource)
			for _, in := range of.ScopeMetrics {
				for _, m := range in.Metrics {
					c.metrics[m.Name] = true
				}
			}
		}

		for _, of := range req.ResourceSpans {
			c.from(of.Resource)
			for _, in := range of.ScopeSpans {
				c.all = append(c.all, in.Spans...)
			}
		}

		select {
		case c.news <- struct{}{}:
		default:
		}
	}))
	t.Cleanup(s.Close)
	c.url = s.URL
	return c
}

func (c *spans) from(r *resourcepb.Resource) {
	for _, a := range r.Attributes {
		if a.Key == "service.name" {
			c.services[a.Value.GetStringValue()] = true
		}
	}
}

// The metrics come with the names that they have on /metrics, and everything has the service's name in
// OTEL_SERVICE_NAME.
func (c *spans) countsCommands(d *running) {
	deadline := time.After(time.Minute)
	for {
		c.mu.Lock()
		there := c.metrics["cqrsflow_command_outcomes_total"]
		services := maps.Clone(c.services)
		c.mu.Unlock()
		if there {
			if !maps.Equal(services, map[string]bool{"shop": true}) {
				d.t.Errorf("the services are %v", services)
			}

			return
		}

		select {
		case <-c.news:
		case <-deadline:
			d.t.Fatalf("the metrics are %v", c.metrics)
		}
	}
}

// trace returns the names of a trace's spans, including the projection or service, and the names of their parents.
func (c *spans) trace(id string) map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := map[string]string{}
	out := map[string]string{}
	name := func(s *tracepb.Span) string {
		for _, a := range s.Attributes {
			switch a.Key {
			case "cqrsflow.consumer":
				return s.Name + " for " + a.Value.GetStringValue()
			case "cqrsflow.service":
				return s.Name + " at " + a.Value.GetStringValue()
			case "cqrsflow.outcome":
				return s.Name + ": " + a.Value.GetStringValue()
			}
		}

		return s.Name
	}
	for _, s := range c.all {
		if hex.EncodeToString(s.TraceId) == id {
			names[string(s.SpanId)] = name(s)
		}
	}

	for _, s := range c.all {
		if hex.EncodeToString(s.TraceId) == id {
			above := names[string(s.ParentSpanId)]
			if above == "" {
				above = hex.EncodeToString(s.ParentSpanId)
			}

			out[name(s)] = above
		}
	}

	return out
}

// One trace covers the caller's span, the request, the command, its events, and the resulting rows and document.
func (c *spans) followsACommand(d *running) {
	t := d.t
	t.Helper()
	const id, caller = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
	place := func(order, parent string) {
		t.Helper()
		body := strings.NewReader(`{"customer":"ada","lines":[{"sku":"cd","name":"CD","quantity":1,"total":{"amount":"11.77","currency":"USD"}}]}`)
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
			d.file().Server+"/v1/orders/"+order+"/place", body)
		if err != nil {
			t.Fatal(err)
		}

		r.Header = http.Header{
			"Content-Type":  {"application/json"},
			"Traceparent":   {parent},
			"Cqrs-Wait-For": {"sql, search, history"},
			"Authorization": {"Bearer " + d.file().Token},
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}

		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK || resp.Header.Get("Cqrs-Trace-Id") != parent[3:35] {
			t.Fatalf("%s, of the trace %s", resp.Status, resp.Header.Get("Cqrs-Trace-Id"))
		}
	}
	const other = "0af7651916cd43dd8448eb211c80319c"
	place("traced-2", "00-"+other+"-"+caller+"-00") // whose caller does not want it sampled
	place("traced-1", "00-"+id+"-"+caller+"-01")
	const (
		door    = "POST /v1/{aggregates}/{id}/{command} at gateway"
		request = "POST /v1/{aggregates}/{id}/{command} at api"
		command = "send cqrsflow.order.commands"
		decided = "process cqrsflow.order.commands: accepted"
	)
	want := map[string]string{
		door: caller, request: door, command: request, decided: command,
		"process cqrsflow.order.events for orders":  decided,
		"process cqrsflow.order.events for history": decided,
	}
	deadline := time.After(time.Minute)
	for {
		got := c.trace(id)
		missing := false
		for name, above := range want {
			missing = missing || got[name] != above
		}

		if !missing {
			break
		}

		select {
		case <-c.news:
		case <-deadline:
			t.Fatalf("the trace has\n%v\nwant\n%v", got, want)
		}
	}

	if got := c.trace(other); len(got) > 0 {
		t.Errorf("spans of a trace that is not sampled: %v", got)
	}
}
