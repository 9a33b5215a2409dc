package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// minPause and maxPause limit the pause between two polls. The short one matters, because an import that keeps the
	// order of its rows waits for each step of a saga.
	minPause = 2 * time.Millisecond
	maxPause = 250 * time.Millisecond
	// checkInterval is how often a wait checks that its consumer runs.
	checkInterval = 500 * time.Millisecond
	// patience is how long a consumer or a server may be unavailable before the import stops.
	patience = 30 * time.Second
	// noticeInterval is how often the Observer learns of a long wait.
	noticeInterval = 10 * time.Second
)

// consumer is a consumer group that the import waits for.
type consumer struct {
	// title is the consumer in a message, such as "the reactor purchases".
	title string
	// name is empty for the command processor.
	name, group string
}

func (r *run) processor() consumer {
	return consumer{title: "the command processor", group: topology.ProcessorGroup(r.Prefix)}
}

var (
	errPaused       = errors.New("is paused")
	errNotRunning   = errors.New("is not running")
	errPauseChanged = errors.New("a pause has changed")
)

// check returns an error if a consumer cannot make progress.
func (r *run) check(ctx context.Context, c consumer) error {
	if c.name != "" {
		state, err := r.states.Read(ctx)
		if err != nil {
			return err
		}
		if _, isPaused := state.Pauses[c.name]; isPaused {
			return fmt.Errorf("%s %w; `cqrsflow consumer resume %s` resumes it", c.title, errPaused, c.name)
		}
		if problem := state.Problem(c.name); problem != "" {
			return fmt.Errorf("%s cannot continue: %s", c.title, problem)
		}
	}

	groups, err := r.Admin().DescribeGroups(ctx, c.group)
	if err := cmp.Or(err, groups.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return fmt.Errorf("%w: describe the group %s: %w", event.ErrUnavailable, c.group, err)
	}
	if len(groups[c.group].Members) == 0 {
		return fmt.Errorf("%s %w", c.title, errNotRunning)
	}

	return nil
}

// outage tolerates errors for a while, so that an import survives a restart or a failover.
type outage struct{ since time.Time }

// observe returns err if the import must stop because of it.
func (o *outage) observe(err error) error {
	switch {
	case err == nil:
		o.since = time.Time{}
	case o.since.IsZero():
		o.since = time.Now()
	}

	if err != nil && (errors.Is(err, errPaused) || errors.Is(err, errPauseChanged) || time.Since(o.since) >= patience) {
		return err
	}

	return nil
}

// await polls until isDone returns true. It fails if the consumer that must do the work cannot.
func (r *run) await(ctx context.Context, c consumer, isDone func() (bool, error)) error {
	start := time.Now()
	checked, noticed := start, start
	var failure outage
	for {
		done, err := isDone()
		if done && err == nil {
			return nil
		}

		if time.Since(checked) >= checkInterval {
			checked = time.Now()
			if err := failure.observe(cmp.Or(r.check(ctx, c), err)); err != nil {
				return err
			}
		}

		if time.Since(noticed) >= noticeInterval {
			noticed = time.Now()
			r.Observer.Waiting(c.title)
		}

		if err := backoff.Sleep(ctx, min(max(time.Since(start)/5, minPause), maxPause)); err != nil {
			return err
		}
	}
}

// watch returns an error if, before isFinished is closed, the processor cannot make progress or a pause changes.
func (r *run) watch(ctx context.Context, isFinished <-chan struct{}) error {
	var failure outage
	for {
		select {
		case <-isFinished:
			return nil
		case <-time.After(checkInterval):
			problem := cmp.Or(r.pauses.check(ctx, r.states), r.check(ctx, r.processor()))
			if err := failure.observe(problem); err != nil {
				return err
			}
		}
	}
}

// retry repeats a request to a server until it succeeds, or until the server has failed for too long.
func retry(ctx context.Context, request func() error) error {
	var failure outage
	return backoff.Poll(ctx, maxPause, func() (bool, error) {
		err := request()
		return err == nil, failure.observe(err)
	})
}
