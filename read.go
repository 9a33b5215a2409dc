package cqrsflow

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/table"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// Reader reads the streams of an aggregate type whose state has the type S. It is safe for concurrent use.
//
// A read runs as the principal in its context ([principal.NewContext]). Without one, it fails: see [App.Privileged].
// Policies apply as they do over HTTP. With [query.After], a read includes everything up to a position. If the App has
// not started yet, a read waits for it. The process needs the "api" or "project" role.
//
// Errors wrap [event.ErrNotFound], [event.ErrInvalid], [event.ErrUnavailable], [event.ErrConfig], or an error of
// package query.
//
// The error is [event.ErrNotFound] if the stream does not exist, or if the principal may read only other streams, and
// [event.ErrUndecodable] if one of its events is damaged.
type Reader[S proto.Message] struct {
	app       *App
	aggregate *decider.Aggregate[S]
}

// Read returns the Reader of one of the App's aggregate types.
func Read[S proto.Message](a *App, aggregate *decider.Aggregate[S]) Reader[S] {
	return Reader[S]{app: a, aggregate: aggregate}
}

// State returns the current state of a stream. It returns the full state, even if the aggregate has a [decider.View].
//
// With [query.AtVersion], [query.RecordedAt] or [query.EffectiveAt], State returns an earlier state. That needs the
// permission to read the stream's history.
func (r Reader[S]) State(ctx context.Context, id event.StreamID, options ...query.Option) (query.Row[S], error) {
	ctx, read, err := r.prepare(ctx, "State", options)
	if err != nil {
		return query.Row[S]{}, err
	}

	snapshot, err := read.state(ctx, id)
	if err != nil {
		return query.Row[S]{}, fmt.Errorf("read %s/%s: %w", read.typ.Name, id, wire.OneCategory(err))
	}

	row := query.Row[S]{
		ID:      id,
		Version: snapshot.Version,
		State:   snapshot.State.(S),
		Updated: snapshot.RecordedTime.UTC(),
	}
	if snapshot.Omitted != nil {
		row.Omitted = query.Omitted(*snapshot.Omitted)
	}

	return row, nil
}

// Events iterates over the events of a stream, oldest first. With [query.AfterVersion], it starts after that version.
// The Body of an event is a message of the event's current type, or nil if the type is retired. An error ends the
// iteration.
func (r Reader[S]) Events(
	ctx context.Context,
	id event.StreamID,
	options ...query.Option,
) iter.Seq2[event.Recorded, error] {
	ctx, read, err := r.prepare(ctx, "Events", options)
	if err != nil {
		return failedIteration[event.Recorded](err)
	}

	subject := read.typ.Name + "/" + string(id)
	return paginate(subject, read.options.AfterVersion,
		func(after event.Version) ([]event.Recorded, event.Version, error) {
			return read.eventPage(ctx, id, after)
		})
}

// List iterates over the streams in the aggregate's [List] that match all filters (such as [query.Equal]) and
// [query.Search], in the order of [query.Sort]. It fetches one page at a time, so you can stop whenever you have
// enough. An error ends the iteration. For an aggregate with a [decider.View], use [ListViews].
//
// For a search without [query.Sort], PostgreSQL ranks only 10,000 of the matches. If there are more, the iteration
// ends with [event.ErrInvalid] after these. It also ends with that error if the search may have missed a match, because
// a row has changed its rank between two pages, or is too long to be searched for a phrase.
func (r Reader[S]) List(ctx context.Context, options ...query.Option) iter.Seq2[query.Row[S], error] {
	return ListViews[S](ctx, r, options...)
}

// Count counts the streams that [Reader.List] finds with the same options. With [query.Facets], it also counts the
// values of fields (faceted search).
func (r Reader[S]) Count(ctx context.Context, options ...query.Option) (query.Counts, error) {
	ctx, read, err := r.prepare(ctx, "Count", options)
	if err != nil {
		return query.Counts{}, err
	}

	found, err := read.rows(ctx, reads.ListQuery{Limit: 1, Count: true, Facets: read.options.Facets})
	if err != nil {
		return query.Counts{}, fmt.Errorf("count %s: %w", read.typ.Plural, wire.OneCategory(err))
	}

	facets := facetsOf(found.Facets)
	return query.Counts{Total: found.Total, More: found.More, Facets: facets, Bounded: found.Bounded}, nil
}

// facetsOf converts the facets of a page. It returns nil if no facets were requested.
func facetsOf(found map[string][]readstore.Facet) map[string][]query.Facet {
	if found == nil {
		return nil
	}

	facets := map[string][]query.Facet{}
	for name, values := range found {
		facets[name] = make([]query.Facet, len(values))
		for i, value := range values {
			facets[name][i] = query.Facet(value)
		}
	}

	return facets
}

// Tenants returns the tenants that have streams in the aggregate's [List], sorted. A job for all tenants passes each of
// them to [principal.WithTenant]. If the streams belong to no tenants, the only tenant is "". Tenants reads the whole
// list, so it is not meant for requests. Only a service that may read all streams of all tenants may call it. Like
// other reads, it waits for the list's first fill, and then fails with [query.ErrBehind].
func (r Reader[S]) Tenants(ctx context.Context) ([]string, error) {
	typ, err := aggregates.TypeOf(r.aggregate)
	if err != nil {
		return nil, wire.OneCategory(err)
	}

	tenants, err := app.Of(r.app).Tenants(ctx, typ.Name)
	return tenants, wire.OneCategory(readstore.Explain(err))
}

// ListViews is like [Reader.List], for an aggregate whose [decider.View] returns a V. The list of such an aggregate
// contains only the views, not the states.
func ListViews[V, S proto.Message](
	ctx context.Context,
	r Reader[S],
	options ...query.Option,
) iter.Seq2[query.Row[V], error] {
	ctx, read, err := r.prepare(ctx, "List", options)
	if err != nil {
		return failedIteration[query.Row[V]](err)
	}

	prototype, ok := read.typ.Viewed().(V)
	if !ok {
		err := fmt.Errorf("%w: the list of %s has the message %T: use cqrsflow.ListViews with that type",
			event.ErrConfig, read.typ.Plural, read.typ.Viewed())
		return failedIteration[query.Row[V]](err)
	}

	isIncomplete := false
	return paginate(read.typ.Name, "", func(cursor string) ([]query.Row[V], string, error) {
		found, err := read.rows(ctx, reads.ListQuery{Limit: read.pageSize(), Cursor: cursor})
		if err != nil {
			return nil, "", err
		}

		rows, err := decodeRows(found.Items, prototype)
		if err == nil && found.Bounded && found.Cursor == "" {
			err = fmt.Errorf("%w: only %d of the matches are ranked; add query.Sort to get all of them",
				event.ErrInvalid, readstore.MaxExamined)
		}

		isIncomplete = cursor != "" && isIncomplete || found.Incomplete
		if err == nil && isIncomplete && found.Cursor == "" {
			err = fmt.Errorf("%w: matches may be missing, because rows have changed their rank, which query.Sort "+
				"prevents, or are too long to be searched for a phrase", event.ErrInvalid)
		}

		return rows, found.Cursor, err
	})
}

// ReadTable iterates over the rows of a table that match all filters (such as [query.Equal]), in the order of
// [query.Sort] or of the key. It fetches one page at a time. An error ends the iteration. The principal, policies,
// [query.After] and errors are the same as for a [Reader].
func ReadTable[R proto.Message](
	ctx context.Context, a *App, of table.Table[R], options ...query.Option,
) iter.Seq2[R, error] {
	ctx, read, err := a.prepareRead(ctx, "ReadTable", options)
	if err != nil {
		return failedIteration[R](err)
	}

	return paginate(of.Name(), "", func(cursor string) ([]R, string, error) {
		page, err := read.tableRows(ctx, of.Name(), cursor)
		if err != nil {
			return nil, "", err
		}

		rows := make([]R, len(page.Items))
		for i, item := range page.Items {
			rows[i] = rows[i].ProtoReflect().New().Interface().(R)
			if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(item.Message, rows[i]); err != nil {
				return rows[:i], "", fmt.Errorf("%w: a row may be of another release: %w", event.ErrUnavailable, err)
			}
		}

		return rows, page.Cursor, nil
	})
}

// RunQuery runs a custom query that was added to the App with [Query]. [query.Param] sets the query's parameters and
// the variables in its path. The principal, policies, [query.After] and errors are the same as for a [Reader].
func RunQuery[T any](ctx context.Context, a *App, spec query.Spec[T], options ...query.Option) (T, error) {
	var zero T
	ctx, read, err := a.prepareRead(ctx, "RunQuery", options)
	if err != nil {
		return zero, err
	}

	result, err := read.customQuery(ctx, spec.Path)
	if err != nil {
		return zero, fmt.Errorf("run query %s: %w", spec.Path, wire.OneCategory(err))
	}

	typed, _ := result.(T) // fails for a nil interface, which is the zero value
	return typed, nil
}

// defaultPageSize is the number of rows or events that an iterator fetches at a time.
const defaultPageSize = 100

// supportedOptions lists the options that apply to each kind of read, by their names in readoptions.Options.Names.
var supportedOptions = map[string][]string{
	"State":    {"After", "AtVersion", "RecordedAt", "EffectiveAt"},
	"Events":   {"After", "AfterVersion", "PageSize"},
	"List":     {"After", "Filter", "Search", "Sort", "PageSize"},
	"Count":    {"After", "Filter", "Search", "Sort", "PageSize", "Facets"},
	"RunQuery": {"After", "Param"},

	"ReadTable": {"After", "Filter", "Sort", "PageSize"},
}

// preparedRead is a read whose options are valid and whose App has started.
type preparedRead struct {
	service *queryserver.Service
	options readoptions.Options
	// typ is nil for a table and for a custom query.
	typ *aggregates.Type
}

// prepareRead validates the options for a kind of read, and waits until the App has started. The returned context
// contains the principal of the read.
func (a *App) prepareRead(
	ctx context.Context, kind string, options []query.Option,
) (context.Context, *preparedRead, error) {
	combined, err := readoptions.Combine(options...)
	if err != nil {
		return nil, nil, err
	}

	for _, name := range combined.Names {
		if !slices.Contains(supportedOptions[kind], name) {
			return nil, nil, fmt.Errorf("%w: query.%s is not an option of %s", event.ErrInvalid, name, kind)
		}
	}

	service, ctx, err := app.Of(a).Reads(ctx)
	if err != nil {
		return nil, nil, wire.OneCategory(err)
	}

	return ctx, &preparedRead{service: service, options: combined}, nil
}

// prepare is prepareRead for the Reader's aggregate type.
func (r Reader[S]) prepare(
	ctx context.Context, kind string, options []query.Option,
) (context.Context, *preparedRead, error) {
	typ, err := aggregates.TypeOf(r.aggregate)
	if err != nil {
		return nil, nil, wire.OneCategory(err)
	}

	ctx, read, err := r.app.prepareRead(ctx, kind, options)
	if err != nil {
		return nil, nil, err
	}

	read.typ = typ
	return ctx, read, nil
}

// request returns the arguments that all queries have in common. resource names the data for the audit log.
func (r *preparedRead) request(ctx context.Context, resource string) reads.Request {
	request := reads.Request{
		Origin: access.Origin{Method: "Go", Path: resource},
		After:  r.options.After,
	}
	if _, hasDeadline := ctx.Deadline(); hasDeadline {
		request.Timeout = reads.MaxWait // the context ends the wait earlier
	}

	return request
}

func (r *preparedRead) pageSize() int { return cmp.Or(r.options.PageSize, defaultPageSize) }

func (r *preparedRead) state(ctx context.Context, id event.StreamID) (aggregates.Snapshot, error) {
	stream, err := r.service.FindStream(r.typ.Name, id)
	if err != nil {
		return aggregates.Snapshot{}, err
	}

	request := r.request(ctx, r.typ.Name+"/"+string(id))
	at := readstore.At{
		Version:     r.options.AtVersion,
		RecordedAt:  r.options.RecordedAt,
		EffectiveAt: r.options.EffectiveAt,
	}
	if at == (readstore.At{}) {
		return r.service.CurrentState(ctx, request, stream)
	}

	return r.service.StateAt(ctx, request, stream, at)
}

// eventPage returns the events that follow a version. next is the version of the last event, or 0 on the last page.
func (r *preparedRead) eventPage(
	ctx context.Context, id event.StreamID, after event.Version,
) (page []event.Recorded, next event.Version, err error) {
	stream, err := r.service.FindStream(r.typ.Name, id)
	if err != nil {
		return nil, 0, err
	}

	request := r.request(ctx, r.typ.Name+"/"+string(id))
	eventsQuery := reads.EventsQuery{Stream: stream, After: after, Limit: r.pageSize()}
	events, more, err := r.service.Events(ctx, request, eventsQuery)
	if err != nil {
		return nil, 0, err
	}

	for _, stored := range events {
		body, err := r.typ.Codec.DecodeEvent(&stored.Envelope)
		if err != nil {
			return page, 0, readstore.Explain(&readstore.EventError{
				Aggregate: r.typ.Name,
				Stream:    id,
				Version:   stored.Version,
				Type:      stored.Type,
				Err:       err,
			})
		}

		page = append(page, event.Recorded{Envelope: stored.Envelope, Body: body})
		if more {
			next = stored.Version
		}
	}

	return page, next, nil
}

// rows adds the read's filters, search and order to a query, and runs the query.
func (r *preparedRead) rows(ctx context.Context, listQuery reads.ListQuery) (reads.ListPage, error) {
	list, err := r.service.FindList(r.typ.Name)
	if err != nil {
		return reads.ListPage{}, err
	}

	listQuery.Where, err = list.Conditions(r.options.Filters)
	if err != nil {
		return reads.ListPage{}, err
	}

	listQuery.Search = r.options.Search
	listQuery.Sort = r.options.Sort
	return r.service.Rows(ctx, r.request(ctx, r.typ.Plural), list, listQuery)
}

func (r *preparedRead) tableRows(ctx context.Context, name, cursor string) (readstore.TablePage, error) {
	found, err := r.service.FindTable(name)
	if err != nil {
		return readstore.TablePage{}, err
	}

	filter := readstore.TableFilter{Sort: r.options.Sort, Limit: r.pageSize(), Cursor: cursor}
	if filter.Where, err = found.Conditions(r.options.Filters); err != nil {
		return readstore.TablePage{}, err
	}

	return r.service.TableRows(ctx, r.request(ctx, name), found, filter)
}

func (r *preparedRead) customQuery(ctx context.Context, path string) (any, error) {
	custom, err := r.service.FindCustomQuery(path)
	if err != nil {
		return nil, err
	}

	args, err := custom.SplitArguments(r.options.Params)
	if err != nil {
		return nil, err
	}

	return r.service.RunCustomQuery(ctx, r.request(ctx, path), custom, args)
}

// decodeRows decodes rows into new messages of the prototype's type. After an error, it returns the preceding rows.
func decodeRows[V proto.Message](stored []readstore.State, prototype V) ([]query.Row[V], error) {
	var rows []query.Row[V]
	for _, row := range stored {
		view := prototype.ProtoReflect().New().Interface().(V)
		if err := codec.Unmarshal(codec.ContentTypeJSON, row.JSON, view); err != nil {
			return rows, fmt.Errorf("%w: the row of %s may be of another release: %w",
				event.ErrUnavailable, row.ID, err)
		}

		rows = append(rows, query.Row[V]{
			ID:         event.StreamID(row.ID),
			Version:    row.Version,
			State:      view,
			Updated:    row.Updated,
			Highlights: row.Highlights,
		})
	}

	return rows, nil
}

// paginate iterates over the items of all pages, starting at the cursor first. fetch returns a page and the cursor of
// the next page, which is the zero value after the last page. If fetch returns items together with an error, the items
// are yielded before the error. subject names the data in errors.
func paginate[T any, Cursor comparable](
	subject string,
	first Cursor,
	fetch func(Cursor) (page []T, next Cursor, err error),
) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var noItem T
		var noCursor Cursor
		cursor := first
		for {
			page, next, err := fetch(cursor)
			for _, item := range page {
				if !yield(item, nil) {
					return
				}
			}

			if err != nil {
				yield(noItem, fmt.Errorf("read %s: %w", subject, wire.OneCategory(err)))
				return
			}

			if next == noCursor {
				return
			}

			cursor = next
		}
	}
}

// failedIteration returns an iterator that yields only an error.
func failedIteration[T any](err error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var noItem T
		yield(noItem, err)
	}
}
