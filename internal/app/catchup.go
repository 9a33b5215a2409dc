package app

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
)

// Groups returns a function that lists the IDs of the consumer groups of all roles: the command processor, the
// reactors, and the versions of projections that exist in Kafka.
func Groups(cfg *config.Settings, s *Program, admin *kadm.Client) func(context.Context) ([]string, error) {
	prefix := cfg.General.Prefix
	command := commandGroup(cfg)
	names := s.consumerNames(cfg)
	return func(ctx context.Context) ([]string, error) {
		known, err := admin.ListGroups(ctx)
		if err != nil {
			return nil, fmt.Errorf("%w: list the consumer groups: %w", event.ErrUnavailable, err)
		}

		groups := []string{command}
		for _, r := range s.Reactors {
			groups = append(groups, runner.GroupID(prefix, r.Name, 1))
		}

		for _, id := range known.Groups() {
			if ofProjection(names, prefix, id) {
				groups = append(groups, id)
			}
		}

		return groups, nil
	}
}

// commandGroup returns the consumer group of the command processor.
func commandGroup(cfg *config.Settings) string {
	return cfg.General.Prefix + ".processor"
}

// ofProjection reports whether a consumer group is that of a projection or subscriber.
func ofProjection(names []string, prefix, id string) bool {
	for _, name := range names {
		if digits, ok := strings.CutPrefix(id, strings.TrimSuffix(runner.GroupID(prefix, name, 1), "1")); ok {
			if _, err := strconv.Atoi(digits); err == nil {
				return true
			}
		}
	}

	return false
}

// lookEvery is how often readiness is checked.
const lookEvery = 25 * time.Millisecond

// Finishing begins the names of the parts of /readyz that steps of the phase Ready register, and so are not ready
// before.
const Finishing = "after the start: "

// AwaitReady blocks until every part that the process needs is ready, and then runs the steps of the phase Ready.
// Meanwhile it reports the progress of the projections.
func (p *Process) AwaitReady(ctx context.Context, progress func(done, total int64)) error {
	pending := func(part ops.Part) bool {
		return !part.Ready && !part.Waiting && !strings.HasPrefix(part.Name, Finishing)
	}
	for slices.ContainsFunc(p.Ops.Readiness().Parts, pending) {
		progress(p.progress())
		if err := backoff.Sleep(ctx, lookEvery); err != nil {
			return err
		}
	}

	for _, step := range p.steps[Ready] {
		if err := step(ctx); err != nil {
			return err
		}
	}

	return nil
}

// progress returns the sums of checkpoints and ends over all projections of this process.
func (p *Process) progress() (done, total int64) {
	for _, d := range p.drivers {
		for _, r := range d.Runners() {
			for _, part := range r.Status().Partitions {
				if part.End >= 0 {
					done += min(part.Checkpoint.Next, part.End)
					total += part.End
				}
			}
		}
	}

	return done, total
}
