package cqrsflow

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"net/url"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Reader reads the streams of an aggregate type whose state is an S. It is safe for concurrent use.
//
// Every read is that of the principal in its context (principal.NewContext), or, without one, of the service "app", and
// policies apply as over HTTP. With query.After, it includes everything up to a position. If the App has not started
// yet, it waits. Errors wrap event.ErrNotFound, event.ErrInvalid, event.ErrUnavailable, or one of package query. The
// process needs the role api or project.
type Reader[S proto.Message] struct {
	app       *App
	aggregate *decider.Aggregate[S]
}

// Read returns the Reader of an aggregate type of the App.
func Read[S proto.Message](a *App, aggregate *decider.Aggregate[S]) Reader[S] {
	return Reader[S]{a, aggregate}
}

// State returns a stream's current state or, with query.AtVersion, query.RecordedAt or query.EffectiveAt, an earlier
// one, which needs the permission for its history. It is the state itself, also if the aggregate has a decider.View.
func (r Reader[S]) State(ctx context.Context, id event.StreamID, options ...query.Option) (query.Row[S], error) {
	q, err := r.begin(ctx, id, options)
	if err != nil {
		return query.Row[S]{}, err
	}

	s, err := q.api.State(q.ctx, q.Direct)
	if err != nil {
		return query.Row[S]{}, fmt.Errorf("read %s/%s: %w", q.Aggregate, id, err)
	}

	return query.Row[S]{ID: id, Version: s.Version, State: s.State.(S), Updated: s.RecordedTime.UTC()}, nil
}

// Events iterates over a stream's events, oldest first. Their Body is a message of the event's current type, or nil if
// that is retired. An error ends the iteration.
func (r Reader[S]) Events(
	ctx context.Context,
	id event.StreamID,
	options ...query.Option,
) iter.Seq2[event.Recorded, error] {
	q, err := r.begin(ctx, id, options)
	return pages(q, err, "after", func(q asked) (page []event.Recorded, next string, err error) {
		events, more, err := q.api.Events(q.ctx, q.Direct)
		for _, e := range events {
			body, err := q.typ.Codec.DecodeEvent(&e.Envelope)
			if err != nil {
				return page, "", fmt.Errorf("event %s: %w", e.ID(), err)
			}

			page = append(page, event.Recorded{Envelope: e.Envelope, Body: body})
			if more {
				next = fmt.Sprint(e.Version)
			}
		}

		return page, next, err
	})
}

// List iterates over the streams in the aggregate's [List] that match query.Where and query.Search, in the order of
// query.Sort. It reads a page at a time, by cursor, so stop whenever you have enough. An error ends the iteration. For
// an aggregate with a decider.View, use [ListViews].
func (r Reader[S]) List(ctx context.Context, options ...query.Option) iter.Seq2[query.Row[S], error] {
	return ListViews[S](ctx, r, options...)
}

// Count counts the streams that [Reader.List] finds with the same options and, with query.Facets, their values (faceted
// search).
func (r Reader[S]) Count(ctx context.Context, options ...query.Option) (query.Counts, error) {
	q, err := r.begin(ctx, "", options)
	if err != nil {
		return query.Counts{}, err
	}

	q.Params.Set("limit", "1")
	found, err := q.api.List(q.ctx, q.Direct, true)
	if err != nil {
		return query.Counts{}, fmt.Errorf("count %s: %w", q.typ.Plural, err)
	}

	return query.Counts{Total: found.Total, More: found.More, Facets: found.Facets}, nil
}

// ListViews is [Reader.List] for an aggregate whose decider.View returns a V, which is all that its list has.
func ListViews[V, S proto.Message](
	ctx context.Context,
	r Reader[S],
	options ...query.Option,
) iter.Seq2[query.Row[V], error] {
	q, err := r.begin(ctx, "", options)
	if err == nil {
		if _, ok := q.typ.Viewed().(V); !ok {
			err = fmt.Errorf("%w: the list of %s has the message %T: use cqrsflow.ListViews with that type",
				event.ErrConfig, q.typ.Plural, q.typ.Viewed())
		} else if q.Params.Has("facets") {
			err = fmt.Errorf("%w: query.Facets is an option of Count", event.ErrInvalid)
		}
	}

	return pages(q, err, "cursor", func(q asked) (page []query.Row[V], next string, err error) {
		found, err := q.api.List(q.ctx, q.Direct, false)
		for _, s := range found.Items {
			view := q.typ.Viewed().(V).ProtoReflect().New().Interface().(V)
			if err := schemas.Unmarshal(schemas.ContentTypeJSON, s.JSON, view); err != nil {
				return page, "", fmt.Errorf("%w: the row of %s may be of another release: %w",
					event.ErrUnavailable, s.ID, err)
			}

			page = append(page, query.Row[V]{
				ID:         event.StreamID(s.ID),
				Version:    s.Version,
				State:      view,
				Updated:    s.Updated,
				Highlights: s.Highlights,
			})
		}

		return page, found.Cursor, err
	})
}

// Ask answers a [Query] of the App, like a read of a [Reader]. query.Where sets its parameters, and the variables of
// its path.
func Ask[T any](ctx context.Context, a *App, s query.Spec[T], options ...query.Option) (answer T, err error) {
	q, err := a.begin(ctx, options)
	if err != nil {
		return answer, err
	}

	got, err := q.api.Ask(q.ctx, s.Path, q.Direct)
	if err != nil {
		return answer, fmt.Errorf("ask %s: %w", s.Path, err)
	}

	answer, _ = got.(T)
	return answer, nil
}

// asked is a read that has begun.
type asked struct {
	api.Direct
	ctx context.Context // with the principal
	api *api.API
	typ *aggregates.Type
}

func (a *App) begin(ctx context.Context, options []query.Option) (q asked, err error) {
	o := query.Options{Params: url.Values{}}
	for _, set := range options {
		set(&o)
	}

	if o.Err != nil {
		return q, o.Err
	}

	q.Params, q.After = o.Params, o.After
	q.api, q.ctx, err = a.app.Reads(ctx)
	return q, event.OneCategory(err)
}

func (r Reader[S]) begin(ctx context.Context, id event.StreamID, options []query.Option) (asked, error) {
	typ, err := aggregates.TypeOf(r.aggregate)
	if err != nil {
		return asked{}, event.OneCategory(err)
	}

	q, err := r.app.begin(ctx, options)
	q.Aggregate = typ.Name
	q.Stream = id
	q.typ = typ
	return q, err
}

// pageSize is how many rows or events are read at a time.
const pageSize = "100"

// pages iterates over all pages of a read, unless it has failed to begin. read returns one, and the value that the
// parameter cursor needs for the next; empty after the last.
func pages[T any](
	first asked,
	failed error,
	cursor string,
	read func(asked) (page []T, next string, err error),
) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		if failed != nil {
			yield(none, event.OneCategory(failed))
			return
		}

		q := first
		q.Params = maps.Clone(first.Params)
		if !q.Params.Has("limit") {
			q.Params.Set("limit", pageSize)
		}

		for {
			page, next, err := read(q)
			for _, item := range page {
				if !yield(item, nil) {
					return
				}
			}

			if err != nil {
				yield(none, fmt.Errorf("read %s: %w", strings.TrimSuffix(q.Aggregate+"/"+string(q.Stream), "/"),
					event.OneCategory(err)))
			}

			if err != nil || next == "" {
				return
			}

			q.Params.Set(cursor, next)
		}
	}
}
