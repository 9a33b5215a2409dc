package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// historyRetry is the pause before the history is read again, if it is behind a list.
const historyRetry = 50 * time.Millisecond

// refold replaces the state of a row that does not match this program's schema, as during the rebuild after a rename.
// It folds the stream's events, because a client would read the renamed fields as unset. visible is false if the
// aggregate's view now hides the stream.
func (a *API) refold(ctx context.Context, l Listed, row *readstore.State) (visible bool, err error) {
	if !row.OtherSchema {
		return true, nil
	}

	empty := l.Type.Viewed().ProtoReflect().New().Interface()
	if schemas.Unmarshal(schemas.ContentTypeJSON, row.JSON, empty) == nil {
		return true, nil
	}

	snapshot, err := a.stateOfRow(ctx, l, row)
	if err != nil {
		return false, err
	}

	view, visible := l.Type.View(snapshot.State).(proto.Message)
	if !visible {
		return false, nil
	}

	row.JSON, err = l.Type.Codec.JSON(view)
	return true, err
}

// stateOfRow folds a stream up to the row's version, which is the one whose owner and fields the query has checked.
// It waits for the history, which is projected independently of the list.
func (a *API) stateOfRow(ctx context.Context, l Listed, row *readstore.State) (aggregates.Snapshot, error) {
	for {
		snapshot, err := a.cfg.History.State(ctx, l.Type.Name, event.StreamID(row.ID),
			readstore.At{Version: row.Version})
		if !errors.Is(err, event.ErrNotFound) && !errors.Is(err, query.ErrNotYet) {
			return snapshot, err
		}

		if err := backoff.Sleep(ctx, historyRetry); err != nil {
			return snapshot, fmt.Errorf("%w: the history of %s/%s is behind its list: %w",
				event.ErrUnavailable, l.Type.Name, row.ID, err)
		}
	}
}

// refoldAll is refold for a page. It returns the visible rows.
func (a *API) refoldAll(ctx context.Context, l Listed, rows []readstore.State) ([]readstore.State, error) {
	kept := make([]readstore.State, 0, len(rows))
	for _, row := range rows {
		visible, err := a.refold(ctx, l, &row)
		if err != nil {
			return nil, err
		}
		if visible {
			kept = append(kept, row)
		}
	}

	return kept, nil
}
