package app

import (
	"context"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// seen is called for every outcome in the log.
func (f *pipeline) seen(o event.Outcome) {
	f.decided.Decided(o)
	if o.Kind == event.Accepted && len(o.Events) > 0 && !o.Replayed &&
		time.Since(time.Unix(0, f.asked.Load())) < watching {
		select {
		case f.latest <- o:
		default:
		}
	}
}

// run times one event a second, from when it was recorded until each read model has it, while somebody watches.
func (f *pipeline) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case o := <-f.latest:
			f.time(ctx, o)
		}

		if backoff.Sleep(ctx, time.Second) != nil {
			return nil
		}

		select { // it is old by now
		case <-f.latest:
		default:
		}
	}
}

func (f *pipeline) time(ctx context.Context, o event.Outcome) {
	ctx, cancel := context.WithTimeout(ctx, slowest)
	defer cancel()
	var waiting sync.WaitGroup
	for _, x := range f.p.projections {
		progress := f.progress[x.runner.Name]
		if progress == nil || x.runner.Aggregates[o.Address().Log()] == nil {
			continue
		}

		waiting.Go(func() {
			_, err := progress.Wait(ctx, []event.Position{o.Position})
			if err == nil || ctx.Err() == context.DeadlineExceeded {
				f.visible.Took(x.runner.Name, max(0, time.Since(o.RecordedTime)))
			}
		})
	}

	waiting.Wait()
}
