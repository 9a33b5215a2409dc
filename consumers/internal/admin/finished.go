package admin

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// FinishedJobs returns a page of the jobs that subscribers have finished, including forgotten subscribers. It needs
// only PostgreSQL. The error wraps event.ErrInvalid or event.ErrNotFound if the request is wrong.
func (a *Admin) FinishedJobs(ctx context.Context, request jobs.FinishedRequest) (jobs.FinishedPage, error) {
	if a.Queue == nil {
		return jobs.FinishedPage{}, fmt.Errorf("%w: this process cannot list finished jobs; use a process with the "+
			"role api", event.ErrNotFound)
	}

	name := request.Consumer
	if request.ID != "" {
		if _, err := jobs.ParseID(string(request.ID)); err != nil {
			return jobs.FinishedPage{}, err
		}

		name = request.ID.Consumer()
	}

	page, err := a.Queue.Finished(ctx, request)
	if err != nil || len(page.Items) > 0 || name == "" {
		return page, err
	}

	// For a misspelled name or another kind of consumer, an empty list would suggest that nothing was done.
	consumer, _, err := a.find(ctx, name)
	if err == nil && consumer.Kind() != consumerinfo.Subscriber {
		err = fmt.Errorf("%w: only subscribers record their finished jobs, and %s is a consumer of the kind %s",
			event.ErrInvalid, name, consumer.Kind())
	}

	return page, err
}
