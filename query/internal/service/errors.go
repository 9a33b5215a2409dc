package service

import (
	"context"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

// invalidArgument returns a *readoptions.ArgumentError with a formatted message.
func invalidArgument(name, format string, args ...any) error {
	return &readoptions.ArgumentError{Name: name, Message: fmt.Sprintf(format, args...)}
}

// explainFailedRead is like readstore.Explain, for a read that has been admitted. A deadline then means that the query
// itself was too slow.
func explainFailedRead(err error) error {
	if err == nil {
		return nil
	}

	err = readstore.Explain(err)
	_, isExplained := errors.AsType[*readoptions.Failure](err)
	if isExplained || errors.Is(err, event.ErrUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}

	const detail = "The query has exceeded its time limit."
	return &readoptions.Failure{Category: query.ErrTimeout, Detail: detail, Cause: err}
}

// argumentAfter is the name of an argument that the HTTP API receives in a header. A readoptions.ArgumentError for it
// contains the name of that header.
const argumentAfter = "Cqrs-After"
