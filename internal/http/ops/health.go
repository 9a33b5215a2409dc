package ops

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Register adds a part of the process, such as a projection, to /readyz and to the metric cqrsflow_ready. It replaces a
// part with the same name.
func (s *Server) Register(name string, check Check) { s.RegisterDependent(name, check, nil) }

// RegisterDependent is like Register, for a part that depends on other servers. The waiting function reports whether
// the part is only waiting for those servers or catching up. A process that has been ready once stays ready while that
// function returns true. The reason is that all processes wait at the same time, and a Kubernetes Service without a
// ready process could not even serve queries.
func (s *Server) RegisterDependent(name string, check Check, waiting func() bool) {
	s.RegisterConsumer(name, check, waiting, nil)
}

// RegisterConsumer is like RegisterDependent, for a consumer of events. While the optional function returns true, the
// process is ready without the part, even if the process has never been ready. The reason is that a failing consumer
// fails in every process. If it were required, no process would become ready after a restart.
func (s *Server) RegisterConsumer(name string, check Check, waiting, optional func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.checks[name] = probe{check: check, waiting: waiting, optional: optional}
}

// probe contains the functions that are registered for a part. waiting and optional may be nil.
type probe struct {
	check    Check
	waiting  func() bool
	optional func() bool
}

// tolerated reports whether the process may be ready although the part is not. wasReady is true if the process
// has been ready before.
func (p probe) tolerated(wasReady bool) bool {
	if p.optional != nil && p.optional() {
		return true
	}

	return wasReady && p.waiting != nil && p.waiting()
}

// Started marks the end of startup, when every part has been registered. Until then, the process is not ready.
func (s *Server) Started() { s.started.Store(true) }

// Starting records what startup is waiting for. /readyz reports the reason until Started is called. An empty reason
// means that startup is not waiting for anything specific.
func (s *Server) Starting(reason string) { s.startReason.Store(&reason) }

// startPart is the name under which /readyz reports a startup that has not finished.
const startPart = "start"

// Part is the readiness of a part of the process.
type Part struct {
	Name   string `json:"name"`
	Ready  bool   `json:"ready"`
	Reason string `json:"reason,omitempty"`
	// Waiting is set if the part is not ready, but the process counts as ready anyway.
	Waiting bool `json:"waiting,omitempty"`
}

// Readiness is the body of /readyz.
type Readiness struct {
	Ready bool   `json:"ready"`
	Parts []Part `json:"parts"`
}

// Readiness checks every part, in the order of their names.
func (s *Server) Readiness() Readiness {
	s.mu.RLock()
	checks := maps.Clone(s.mu.checks)
	s.mu.RUnlock()
	out := Readiness{Ready: s.started.Load(), Parts: []Part{}}
	if !out.Ready {
		start := Part{Name: startPart, Reason: "starting"}
		if reason := s.startReason.Load(); reason != nil && *reason != "" {
			start.Reason = "waiting: " + *reason
		}

		out.Parts = append(out.Parts, start)
	}

	for _, name := range slices.Sorted(maps.Keys(checks)) {
		registered := checks[name]
		part := Part{Name: name}
		part.Ready, part.Reason = registered.check()
		part.Waiting = !part.Ready && registered.tolerated(s.wasReady.Load())
		out.Ready = out.Ready && (part.Ready || part.Waiting)
		out.Parts = append(out.Parts, part)
	}

	if out.Ready {
		s.wasReady.Store(true)
	}

	return out
}

// readyz responds to every caller, because probes have no token. Only callers with the token see the errors of parts,
// because an error can quote data, such as the recipient of an e-mail.
func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	readiness := s.Readiness()
	if !s.hasToken(r) {
		for i, part := range readiness.Parts {
			readiness.Parts[i].Reason = publicReason(part, r)
		}
	}

	writeProbeResponse(w, readiness.Ready, readiness)
}

// publicReason returns as much of a part's reason as a request without the token may see.
func publicReason(part Part, r *http.Request) string {
	// The request may come from a website, through a user's browser. See guardAgainstRebinding.
	if hasDomainName(r) {
		return ""
	}

	summary, _, quotesError := strings.Cut(part.Reason, ": ")
	// An error during startup is safe to show, because startup only waits for servers and topics, and reads no data.
	if !quotesError || part.Name == startPart {
		return part.Reason
	}

	return summary + "; the log has the error, and so has this response with the operator's token"
}

// livez only shows that the process responds. A process must not be restarted because a server that it depends on is
// down.
func (s *Server) livez(w http.ResponseWriter, _ *http.Request) {
	writeProbeResponse(w, true /* healthy */, map[string]bool{"alive": true})
}

// startupz reports whether Started has been called.
func (s *Server) startupz(w http.ResponseWriter, _ *http.Request) {
	started := s.started.Load()
	writeProbeResponse(w, started, map[string]bool{"started": started})
}

// writeProbeResponse writes the body as JSON. The status is 200 for a healthy process, and otherwise 503.
func writeProbeResponse(w http.ResponseWriter, healthy bool, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if !healthy {
		w.WriteHeader(http.StatusServiceUnavailable)
	}

	_ = json.NewEncoder(w).Encode(body)
}

// readyCollector is the prometheus.Collector of the metric cqrsflow_ready.
type readyCollector struct{ server *Server }

var readyDesc = prometheus.NewDesc("cqrsflow_ready", "1 if the part of the process is ready, as reported by /readyz.",
	[]string{"part"}, nil)

func (r readyCollector) Describe(c chan<- *prometheus.Desc) { c <- readyDesc }

func (r readyCollector) Collect(metrics chan<- prometheus.Metric) {
	for _, part := range r.server.Readiness().Parts {
		value := 0.0
		if part.Ready {
			value = 1
		}

		metrics <- prometheus.MustNewConstMetric(readyDesc, prometheus.GaugeValue, value, part.Name)
	}
}
