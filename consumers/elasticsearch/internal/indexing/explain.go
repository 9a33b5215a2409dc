package indexing

import (
	"context"
	"errors"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// explainUnusable returns the failure of Elasticsearch if that is why an index is incomplete or behind, and otherwise
// err. PostgreSQL records only that an index has not advanced, which looks the same for a slow consumer and for a
// server that is down. So explainUnusable asks the server. It takes up to indexTimeout, even if ctx has ended.
func (x Index) explainUnusable(ctx context.Context, err error) error {
	_, isUnusable := errors.AsType[readstore.IndexError](err)
	if !isUnusable && !errors.Is(err, readoptions.ErrBehind) {
		return err
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), indexTimeout)
	defer cancel()
	_, serverErr := x.Client.List(ctx, x.Name()+"-")
	if serverErr == nil {
		return err
	}

	return explainOutage(serverErr)
}

// explainOutage is like elastic.Explain, for a request whose cost does not depend on the query. If such a request times
// out, the server is unavailable, and the query is worth repeating.
func explainOutage(err error) error {
	err = elastic.Explain(err)
	if failure, ok := errors.AsType[*readoptions.Failure](err); ok && errors.Is(failure, readoptions.ErrTimeout) {
		failure.Category = event.ErrUnavailable
	}

	return err
}
