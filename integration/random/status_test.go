//go:build integration || full

package random_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// status is what the system tells an operator.
type status struct {
	// problems has a sentence for each part that is not ready, has a problem, or is behind.
	problems    []string
	deadLetters []deadLetter
}

// deadLetter is an element of the list on the operations port.
type deadLetter struct {
	Consumer          string
	Aggregate, Stream string
	// Record and Key identify a record of an inbound topic.
	Record     int64
	Key        string
	Reason     string
	Unverified bool
}

func (l deadLetter) queue() queue {
	if l.Consumer == bank.Inbound {
		return queue{l.Consumer, l.Key}
	}

	// The key of a stream lacks the aggregate type, unless that is in a boundary.
	parts := strings.Split(l.Stream, "/")
	aggregate := l.Aggregate
	if len(parts) == 3 {
		aggregate = parts[1]
	}

	return queue{l.Consumer, stream{parts[0], aggregate, parts[len(parts)-1]}.String()}
}

func (r *run) readStatus() (s status) {
	for _, p := range r.processes {
		s.problems = append(s.problems, r.readReadiness(p)...)
	}

	s.problems = append(s.problems, r.readPipeline(r.processes[0])...)
	if err := r.get(r.processes[0].ops+"/dead-letters", &s.deadLetters); err != nil {
		s.problems = append(s.problems, err.Error())
	}

	return s
}

func (r *run) readReadiness(p *process) (problems []string) {
	var readiness struct {
		Parts []struct {
			Name, Reason string
			Ready        bool
		}
	}
	resp, err := r.askAsOperator(http.MethodGet, p.ops+"/readyz", "")
	if err != nil || json.Unmarshal(resp.Body, &readiness) != nil {
		return []string{fmt.Sprintf("%s does not report its readiness: %v %v", p.name, err, resp)}
	}

	for _, part := range readiness.Parts {
		if !part.Ready {
			problems = append(problems, fmt.Sprintf("%s: %s: %s", p.name, part.Name, part.Reason))
		}
	}

	return problems
}

func (r *run) readPipeline(p *process) (problems []string) {
	var pipeline struct {
		Consumers []struct {
			Name, Problem  string
			Lag, Waiting   int
			Rebuild, Pause any
		}
	}
	if err := r.get(p.api+"/v1/pipeline", &pipeline); err != nil {
		return []string{err.Error()}
	}

	for _, c := range pipeline.Consumers {
		switch {
		case c.Pause != nil:
			problems = append(problems, c.Name+" is paused")
		case c.Problem != "":
			problems = append(problems, c.Name+": "+c.Problem)
		case c.Rebuild != nil:
			problems = append(problems, fmt.Sprintf("%s is being rebuilt: %v", c.Name, c.Rebuild))
		case c.Lag > 0 || c.Waiting > 0:
			problems = append(problems, fmt.Sprintf("%s has the lag %d, and %d wait", c.Name, c.Lag, c.Waiting))
		}
	}

	return problems
}

// checkIdle returns nil if the system reports neither problems nor remaining work.
func (s status) checkIdle() error {
	lines := s.problems
	for _, letter := range s.deadLetters {
		lines = append(lines, fmt.Sprintf("the dead letter %+v", letter))
	}

	if len(lines) > 0 {
		return fmt.Errorf("the system reports:\n%s", strings.Join(lines, "\n"))
	}

	return nil
}

// actionTimeout is how long the operator waits for an action. On a busy machine, a seek takes longer than
// attemptTimeout, and an operator who kept cancelling it would use up the time for the recovery.
const actionTimeout = 30 * time.Second

func (r *run) askAsOperator(method, url, body string) (harness.Response, error) {
	timeout := attemptTimeout
	if method == http.MethodPost {
		timeout = actionTimeout
	}

	ctx, cancel := context.WithTimeout(r.ctx, timeout)
	defer cancel()
	return harness.Request(ctx, method, url, body)
}

// get reads JSON as the operator.
func (r *run) get(url string, into any) error {
	resp, err := r.askAsOperator(http.MethodGet, url, "")
	if err := requireOK(url, resp, err); err != nil {
		return err
	}

	return json.Unmarshal(resp.Body, into)
}

// requireOK returns an error unless a request has got the status 200.
func requireOK(url string, resp harness.Response, err error) error {
	if err == nil && resp.Status != http.StatusOK {
		return fmt.Errorf("%s: %d %s", url, resp.Status, resp.Body)
	}

	return err
}
