package query

import (
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Errors of typed reads, besides event.ErrNotFound, event.ErrInvalid for a wrong option, and event.ErrUnavailable.
var (
	// ErrDenied means that no policy permits the query to its principal. A stream of somebody else is event.ErrNotFound
	// instead, if the principal may read their own.
	ErrDenied = errors.New("permission denied")
	// ErrBehind means that the read model has not reached the position of [After] in time: within 10 s, or by the
	// context's deadline, but within 60 s. Try again later.
	ErrBehind = errors.New("projection behind")
	// ErrNotYet means that the stream exists, but not at the requested version or time.
	ErrNotYet = errors.New("the stream had not reached that version or time")
)

// Option is an option of a typed read. One that does not apply to the read is event.ErrInvalid.
type Option func(*Options)

// Options is what options set. Params are those of the same query over HTTP.
type Options struct {
	Params url.Values
	After  []event.Position
	// Err is set by an option that is invalid.
	Err error
}

// After waits until the read model includes these positions: that of a command's result, or that of the event that a
// subscriber handles (e.Position()). The zero position is ignored.
func After(positions ...event.Position) Option {
	return func(o *Options) {
		o.After = append(o.After, slices.DeleteFunc(slices.Clone(positions), event.Position.IsZero)...)
	}
}

// AtVersion is a temporal query: the state as of a version, from 1.
func AtVersion(v event.Version) Option { return Where("version", int64(v)) }

// RecordedAt is a temporal query: the state as it was recorded at a time.
func RecordedAt(t time.Time) Option { return Where("recordedAt", t) }

// EffectiveAt is a bitemporal query: the state that was effective at a time, by the times at which events happened, as
// known now.
func EffectiveAt(t time.Time) Option { return Where("effectiveAt", t) }

// Where filters a list, or sets a parameter of a program's own query, also a variable of its path. The name is that of
// the parameter over HTTP, as /docs shows it: a field of cqrsflow.List in JSON ("serialNumber"), or a bound of one. The
// value is a string, a number, a bool, a time.Time, a Timestamp or an enum.
//
// A field of a list takes up to 100 values, also as a slice, and a stream needs any one of them: Where("status", paid,
// shipped). So does a repeated field, such as tags. Another Where with the same name adds values. None at all is an
// error, so that an empty slice cannot select everything.
func Where(name string, values ...any) Option {
	return func(o *Options) {
		if len(values) == 0 {
			o.Err = fmt.Errorf("%w: query.Where(%q) has no values", event.ErrInvalid, name)
		}

		for _, v := range values {
			o.add(name, v)
		}
	}
}

func (o *Options) add(name string, value any) {
	switch v := value.(type) {
	case time.Time:
		o.Params.Add(name, v.UTC().Format(time.RFC3339Nano))
	case protoreflect.Enum:
		o.Params.Add(name, schemas.Word(v))
	case *timestamppb.Timestamp:
		o.add(name, v.AsTime())
	default:
		switch r := reflect.ValueOf(v); {
		case r.Kind() == reflect.Slice && r.Type().Elem().Kind() != reflect.Uint8:
			elements := make([]any, r.Len())
			for i := range elements {
				elements[i] = r.Index(i).Interface()
			}

			Where(name, elements...)(o)
		case r.Kind() == reflect.String || r.Kind() >= reflect.Bool && r.Kind() <= reflect.Float64:
			o.Params.Add(name, fmt.Sprint(v))
		default:
			o.Err = fmt.Errorf("%w: query.Where(%q) takes strings, numbers, bools, times or enums, not %T",
				event.ErrInvalid, name, v)
		}
	}
}

// Facets makes cqrsflow.Reader.Count count the values of these fields of cqrsflow.List, named as for [Where]: texts,
// enums, bools or integers.
func Facets(fields ...string) Option { return Where("facets", fields) }

// Search is a full-text search in a list: all words must occur, the last also as a prefix; quotes make a phrase. The
// best matches come first, unless there is a [Sort].
func Search(words string) Option { return Where("q", words) }

// Sort orders a list by id, createdAt, updatedAt or a field of cqrsflow.List that is not repeated; descending with a
// leading "-". The default is "-createdAt".
func Sort(by string) Option { return Where("sort", by) }

// Row is a stream with its state S, or with the view of its state.
type Row[S any] struct {
	ID      event.StreamID
	Version event.Version
	State   S
	// Updated is when the last event in State was recorded, in UTC.
	Updated time.Time
	// Highlights are the passages in which a [Search] has found its words, by field, as HTML.
	Highlights map[string][]string
}

// Counts describes the streams that match a filter.
type Counts struct {
	// Total is their number, up to 1,000. More reports that there are more.
	Total int
	More  bool
	// Facets has up to ten values of each field in [Facets], by its name, the most frequent first. PostgreSQL counts at
	// most 100,000 streams.
	Facets map[string][]Facet
}

// Facet is a value of a field, as text, and the number of streams that have it. Texts are not counted if they are empty
// or have more than 100 characters.
type Facet struct {
	Value string
	Count int64
}
