package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

// List is the definition of an aggregate type's list, together with its read model.
type List struct {
	*listing.List
	States reads.States
	// Watcher reports the changes of single rows. Only live queries need it.
	Watcher *readstore.StreamWatcher
}

// FindList returns the list of an aggregate type, or event.ErrConfig if the type has none.
func (s *Service) FindList(aggregate string) (List, error) {
	for _, list := range s.cfg.Lists {
		if list.Type.Name == aggregate {
			return list, nil
		}
	}

	return List{}, fmt.Errorf("%w: the aggregate %s has no list; add cqrsflow.List to it", event.ErrConfig, aggregate)
}

// Row returns the row of one stream in a list. It needs the permission Read.
func (s *Service) Row(
	ctx context.Context, req reads.Request, list List, id event.StreamID,
) (_ readstore.State, err error) {
	scope, err := s.cfg.Guard.RequireScopeOfQuery(ctx, req.Origin, access.Read.Action(list.Type), list.Public)
	if err != nil {
		return readstore.State{}, err
	}

	stream := reads.Stream{Type: list.Type, ID: id}
	ctx, read, err := s.beginStreamRead(ctx, req, list.States.Model(), stream, scope)
	if err != nil {
		return readstore.State{}, err
	}
	defer read.End(&err)

	row, err := list.States.Get(ctx, id, scope)
	if err != nil && scope.IsPartial() {
		// Do not reveal that the stream belongs to other users, or that it is dead-lettered.
		return readstore.State{}, err
	}

	if err != nil {
		return readstore.State{}, s.ReportMissing(ctx, req, list.Name(), stream, err)
	}

	isVisible, err := s.updateRow(ctx, req, list, scope, &row)
	if err != nil {
		return readstore.State{}, err
	}
	if !isVisible {
		return readstore.State{}, fmt.Errorf("%s/%s: %w", list.Type.Name, id, event.ErrNotFound)
	}

	return row, nil
}

// Rows returns a page of a list. It needs the permission Read, and returns only the rows that the caller may see.
func (s *Service) Rows(
	ctx context.Context, req reads.Request, list List, q reads.ListQuery,
) (_ reads.ListPage, err error) {
	filter, err := list.stateFilter(q)
	if err != nil {
		return reads.ListPage{}, err
	}

	scope, err := s.cfg.Guard.RequireScopeOfQuery(ctx, req.Origin, access.Read.Action(list.Type), list.Public)
	if err != nil {
		return reads.ListPage{}, err
	}

	filter.Scope = &scope
	filter.After = req.After
	model := list.States.Model()
	if len(filter.Words) > 0 && !filter.IsRestricted() { // a search index serves only callers who see all rows
		model = list.States.SearchModel()
	}

	ctx, read, err := s.BeginRead(ctx, req, model)
	if err != nil {
		return reads.ListPage{}, err
	}
	defer read.End(&err)

	found, err := s.listCurrent(ctx, req, list, filter)
	if err != nil {
		return reads.ListPage{}, err
	}

	hasOtherSchema := slices.ContainsFunc(found.Items, func(row readstore.State) bool { return row.OtherSchema })
	isFilling := found.OtherRelease || hasOtherSchema
	if isFilling {
		markFilling(req)
	}

	found.Items, err = s.refoldAll(ctx, list, found.Items)
	if err != nil {
		return reads.ListPage{}, err
	}

	if slices.ContainsFunc(found.Items, func(row readstore.State) bool { return row.DeadLettered }) {
		markStale(req)
	}

	return reads.ListPage{Found: found, Filling: isFilling}, nil
}

// EachRow is like Rows for all pages, which have one snapshot. The rows are valid only if it returns nil. PostgreSQL
// serves a search, because a search index has no snapshot in common with the rows.
func (s *Service) EachRow(
	ctx context.Context, req reads.Request, list List, q reads.ListQuery, visit func(readstore.State) error,
) (err error) {
	filter, err := list.stateFilter(q)
	if err != nil {
		return err
	}

	scope, err := s.cfg.Guard.RequireScopeOfQuery(ctx, req.Origin, access.Read.Action(list.Type), list.Public)
	if err != nil {
		return err
	}

	ctx, read, err := s.BeginRead(ctx, req, list.States.Model())
	if err != nil {
		return err
	}
	defer read.End(&err)

	filter.Scope = &scope
	return list.States.Each(ctx, filter, func(row readstore.State) error {
		isVisible, err := s.updateRow(ctx, req, list, scope, &row)
		if err != nil || !isVisible {
			return err
		}

		return visit(row)
	})
}

// updateRow corrects a row that may be stale, and reports that to the request's Observer. isVisible is false if the
// stream has left the scope, or is hidden now.
func (s *Service) updateRow(
	ctx context.Context, req reads.Request, list List, scope policy.Scope, row *readstore.State,
) (isVisible bool, err error) {
	if scope.IsPartial() && (row.DeadLettered || row.OtherSchema) {
		stale := []readstore.StaleRow{{ID: event.StreamID(row.ID), Version: row.Version}}
		if left, err := s.findLeft(ctx, req, list, scope, stale); err != nil || len(left) > 0 {
			return false, err
		}
	}

	if isVisible, err = s.refold(ctx, list, row); err != nil || !isVisible {
		return false, err
	}

	if row.OtherSchema {
		markFilling(req)
	}
	if row.DeadLettered {
		markStale(req)
	}

	return true, nil
}

// stateFilter validates a query and converts it for package readstore.
func (l List) stateFilter(listQuery reads.ListQuery) (readstore.StateFilter, error) {
	filter := readstore.StateFilter{
		Where:  listQuery.Where,
		Sort:   listQuery.Sort,
		Count:  listQuery.Count,
		Limit:  listQuery.Limit,
		Cursor: listQuery.Cursor,
	}
	if err := checkLimit(listQuery.Limit); err != nil {
		return filter, err
	}

	if err := reads.CheckText(listQuery.Sort); err != nil {
		return filter, invalidArgument("sort", "%v", err)
	}

	if err := reads.CheckText(listQuery.Search); err != nil {
		return filter, &reads.SearchError{Message: err.Error()}
	}
	if listQuery.Search != "" && len(l.SearchFields) == 0 {
		return filter, &reads.SearchError{
			Message: "the list has no texts to search; add cqrsflow.Search to the aggregate",
		}
	}

	words, err := fulltext.Parse(listQuery.Search)
	if err != nil {
		return filter, &reads.SearchError{Message: strings.TrimPrefix(err.Error(), event.ErrMalformed.Error()+": ")}
	}

	filter.Words = words
	if filter.Sort == "" && len(words) == 0 {
		filter.Sort = "-" + listing.CreatedAt
	}

	for i, name := range listQuery.Facets {
		if err := checkOneOf(name, l.FacetNames()); err != nil {
			return filter, invalidArgument("facets", "%v", err)
		}

		if !slices.Contains(listQuery.Facets[:i], name) {
			field, _ := l.field(name) // every facet is a field
			filter.Facets = append(filter.Facets, field)
		}
	}

	return filter, nil
}

// field returns the field with a JSON name.
func (l List) field(name string) (listing.Field, error) {
	var names []string
	for _, field := range l.Fields {
		if field.Name == name {
			return field, nil
		}

		names = append(names, field.Name)
	}

	return listing.Field{}, invalidArgument(name, "the list has no such field; cqrsflow.List declares [%s]",
		strings.Join(names, ", "))
}

// historyRetryInterval is the pause before the history is read again, if the history is behind a list.
const historyRetryInterval = 50 * time.Millisecond

// refold recomputes the state of a row from the stream's events, if the row does not match the current schema. That
// happens while a list is rebuilt after a field was renamed. A client would otherwise read the renamed field as unset.
// isVisible is false if the aggregate's view now hides the stream, or if the stream has been deleted.
func (s *Service) refold(ctx context.Context, list List, row *readstore.State) (isVisible bool, err error) {
	if row.DeadLettered { // the deletion of the stream may wait behind the dead letter
		isDeleted, err := s.isDeleted(ctx, reads.Stream{Type: list.Type, ID: event.StreamID(row.ID)})
		if err != nil || isDeleted {
			return false, err
		}
	}

	if !row.OtherSchema {
		return true, nil
	}

	// A row from another schema version can be used as it is if the current schema can decode it, and if it cannot
	// have personal data that is now hidden.
	empty := list.Type.Viewed().ProtoReflect().New().Interface()
	if !list.MayHidePersonalData() && codec.Unmarshal(codec.ContentTypeJSON, row.JSON, empty) == nil {
		return true, nil
	}

	snapshot, err := s.stateOfRow(ctx, list, row)
	if errors.Is(err, readstore.ErrDeleted) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	view, isVisible := list.Type.View(snapshot.State).(proto.Message)
	if !isVisible {
		return false, nil
	}

	row.JSON, err = list.Type.Codec.JSON(view)
	return true, err
}

// stateOfRow computes the state of a stream at the row's version. A later version would be wrong, because the query has
// checked the scope and the filters only for the row's version. stateOfRow waits for the history, which is projected
// independently of the list.
func (s *Service) stateOfRow(ctx context.Context, list List, row *readstore.State) (aggregates.Snapshot, error) {
	at := readstore.At{Version: row.Version}
	for {
		snapshot, err := s.cfg.History.State(ctx, list.Type.Name, event.StreamID(row.ID), at)
		isMissing := errors.Is(err, event.ErrNotFound) || errors.Is(err, query.ErrNotYet)
		if !isMissing || errors.Is(err, readstore.ErrDeleted) {
			return snapshot, err
		}

		if err := backoff.Sleep(ctx, historyRetryInterval); err != nil {
			return snapshot, fmt.Errorf("%w: the history of %s/%s is behind its list: %w",
				event.ErrUnavailable, list.Type.Name, row.ID, err)
		}
	}
}

// refoldAll calls refold for each row of a page, and returns the visible rows.
func (s *Service) refoldAll(ctx context.Context, list List, rows []readstore.State) ([]readstore.State, error) {
	visible := make([]readstore.State, 0, len(rows))
	for _, row := range rows {
		isVisible, err := s.refold(ctx, list, &row)
		if err != nil {
			return nil, err
		}
		if isVisible {
			visible = append(visible, row)
		}
	}

	return visible, nil
}
