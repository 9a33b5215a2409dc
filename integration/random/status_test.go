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
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// status is what the system tells an operator.
type status struct {
	// problems has a sentence for each part that is not ready, has a problem, or is behind.
	problems []string
	dead     []jobs.Job
}

func queueOf(job jobs.Job) queue {
	if job.Consumer == bank.Inbound {
		return queue{job.Consumer, job.Key}
	}

	return queue{job.Consumer, job.StreamName()}
}

// isForged reports whether a job is a command that lacks the reactor's signature.
func isForged(job jobs.Job) bool { return job.NeedsReview && job.Consumer == bank.Reactor }

// isLateDuplicate reports whether a job is a record whose command has had its effect before the deduplication window.
func isLateDuplicate(job jobs.Job) bool {
	return strings.Contains(job.Error, "can no longer be compared")
}

func (r *run) readStatus() (s status) {
	for _, p := range r.processes {
		s.problems = append(s.problems, r.readReadiness(p)...)
	}

	s.problems = append(s.problems, r.readPipeline(r.processes[0])...)
	var err error
	if s.dead, err = r.listJobs(r.processes[0], "state=dead"); err != nil {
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
			Name, Problem        string
			Unknown              string
			Lag, Waiting         int
			Blocked, DeadLetters int
			Rebuild, Pause       any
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
		case c.Unknown != "":
			problems = append(problems, c.Name+": "+c.Unknown)
		case c.Rebuild != nil:
			problems = append(problems, fmt.Sprintf("%s is being rebuilt: %v", c.Name, c.Rebuild))
		case c.Blocked > 0 && c.DeadLetters == 0:
			problems = append(problems, c.Name+" has blocked jobs, but no dead one")
		case c.Lag > 0 || c.Waiting > 0:
			problems = append(problems, fmt.Sprintf("%s has the lag %d, and %d wait", c.Name, c.Lag, c.Waiting))
		}
	}

	return problems
}

// checkIdle returns nil if the system reports neither problems nor remaining work.
func (s status) checkIdle() error {
	lines := s.problems
	for _, job := range s.dead {
		lines = append(lines, fmt.Sprintf("the dead job %+v", job))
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
