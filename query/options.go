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
	// ErrDenied means that no policy permits the query to its principal. A stream of somebody else is event.ErrNotFound instead, if
	// the principal may read their own.
	ErrDenied = errors.New("permission denied")
	// ErrBehind means that the read model has not reached the position of [After] in time: within 10 s, or by the context's deadline,
	// but within 60 s. Try again later.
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

// After waits until the read model includes these positions: that of a command's result, or that of the event that a subscriber
// handles (e.Position()). The zero position is ignored.
func After(positions ...event.Position) Option {
	return func(o *Options) {
		o.After = append(o.After, slices.DeleteFunc(slices.Clone(positions), event.Position.IsZero)...)
	}
}

// AtVersion is a temporal query: the state as of a version, from 1.
func AtVersion(v event.Version) Option { return Where("version", int64(v)) }

// RecordedAt is a temporal query: the state as it was recorded at a time.
func RecordedAt(t time.Time) Option { return Where("recordedAt", t) }

// EffectiveAt is a bitemporal query: the state that was effective at a time, by the times at which events happened, as known now.
func EffectiveAt(t time.Time) Option { return Where("effectiveAt", t) }

// Where filters a list, or sets a parameter of a program's own query, also a variable of its path. The name is that of the parameter
// over HTTP, as /docs shows it: a field of cqrsflow.List in JSON ("serialNumber"), or a bound of one. The value is a string, a number, a
// bool, a time.Time, a Timestamp or an enum.
func Where(name string, value any) Option {
	return func(o *Options) {
		switch v := value.(type) {
		case time.Time:
			o.Params.Add(name, v.UTC().Format(time.RFC3339Nano))
		case protoreflect.Enum:
			o.Params.Add(name, schemas.Word(v))
		case *timestamppb.Timestamp:
			Where(name, v.AsTime())(o)
		default:
			if k := reflect.ValueOf(v).Kind(); k != reflect.String && (k < reflect.Bool || k > reflect.Float64) {
				o.Err = fmt.Errorf("%w: query.Where(%q) takes one string, number, bool, time or enum, not %T", event.ErrInvalid, name, v)
			}
			o.Params.Add(name, fmt.Sprint(v))
		}
	}
}

// Search is a full-text search in a list: all words must occur, the last also as a prefix; quotes make a phrase. The best matches
// come first, unless there is a [Sort].
func Search(words string) Option { return Where("q", words) }

// Sort orders a list by id, createdAt, updatedAt or a field of cqrsflow.List; descending with a leading "-". The default is
// "-createdAt".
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
