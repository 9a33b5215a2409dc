package app

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/program"
	"github.com/cqrsflow/cqrsflow/internal/progress"
	"github.com/cqrsflow/cqrsflow/services/ops"
)

// Groups returns a function that lists the IDs of the consumer groups of all roles: the command processor, the reactors, and the
// versions of projections that exist in Kafka.
func Groups(cfg *config.Settings, s *program.Set, admin *kadm.Client) func(context.Context) ([]string, error) {
	prefix, command := cfg.General.Prefix, commandGroup(cfg)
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
			if ofProjection(s, prefix, id) {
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

// projectionNames returns the names of all projections and subscribers that the program can have.
func projectionNames(s *program.Set) (names []string) {
	for _, x := range s.Subscribers {
		names = append(names, x.Name)
	}
	for _, c := range searched(s) {
		names = append(names, c.Name()+postgres.Mirror)
	}
	for _, p := range sqlProjections(s, "") {
		names = append(names, p.Model.Name())
	}
	return names
}

// ofProjection reports whether a consumer group is that of a projection or subscriber.
func ofProjection(s *program.Set, prefix, id string) bool {
	for _, name := range projectionNames(s) {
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

// awaitReady blocks until every part is ready, except the one that waits for this. If that takes longer than 2 s, it shows the progress of the projections.
// Its only error is that of ctx.
func (p *process) awaitReady(ctx context.Context, d *progress.Display) error {
	var bar *progress.Bar
	began := time.Now()
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		if !slices.ContainsFunc(p.ops.Readiness().Parts, func(part ops.Part) bool { return !part.Ready && part.Name != samplesPart }) {
			if bar != nil {
				bar.Done()
			}
			return nil
		}
		if bar == nil && time.Since(began) > 2*time.Second {
			bar = d.Bar("catching up", 0)
			defer bar.Abandon()
		}
		if bar != nil {
			bar.Set(p.progress())
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// progress returns the sums of checkpoints and ends over all projections of this process.
func (p *process) progress() (done, total int64) {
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
