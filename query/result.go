package query

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
)

// Errors of typed reads. A read can also return [event.ErrNotFound], [event.ErrUnavailable] if a retry can succeed,
// [event.ErrConfig] if a server denies the application access, or [event.ErrInvalid] for an invalid option and for a
// query that exceeds a size limit of the server.
var (
	// ErrDenied means that no policy permits the principal to run the query. A principal who may read only some
	// streams, such as their own, gets event.ErrNotFound for the others.
	ErrDenied = readoptions.ErrDenied
	// ErrBehind means that the read model did not reach the positions of [After] in time. A read waits until the
	// context's deadline, but for at most 60 seconds. Without a deadline, it waits for 10 seconds. Try again later.
	// If the cause is a dead letter (see [After]), the error lasts until an operator has handled it. A read also
	// waits like this while its read model is first filled, as after a loss of PostgreSQL.
	ErrBehind = readoptions.ErrBehind
	// ErrTimeout means that the query itself was too slow. It has exceeded a time limit of PostgreSQL, such as
	// statement_timeout, or the limit of 15 seconds for any read. Unless the server was overloaded, the same query
	// will time out again.
	//
	// PostgreSQL's transaction_timeout and idle_in_transaction_session_timeout cause this error, too. A query that
	// exceeds PostgreSQL's temp_file_limit or Elasticsearch's search.max_buckets fails with [event.ErrInvalid] instead.
	// The error is [event.ErrUnavailable] if a server is unreachable or overloaded, a lock or a connection was not free
	// in time, a disk is full, an index is not ready, or the query needs an event of a newer release.
	ErrTimeout = readoptions.ErrTimeout
	// ErrNotYet means that the stream exists, but not at the requested version or time. Over HTTP, the response is 404
	// with the code not_yet.
	ErrNotYet = readoptions.ErrNotYet
)

// Row is a stream with its state, or with the view of its state.
type Row[S any] struct {
	ID      event.StreamID
	Version event.Version
	State   S
	// Updated is the recorded time, in UTC, of the last event in State.
	Updated time.Time
	// Highlights contains the passages that match a [Search], as HTML, by field name.
	Highlights map[string][]string
	// Omitted describes the events before Version that State does not include. It is zero unless the state was read
	// with [EffectiveAt].
	Omitted Omitted
}

// Omitted describes the events that a state leaves out, because they happened after the time of [EffectiveAt], although
// the state includes a later event of the stream, which was backdated. The stream has never had such a state, and the
// backdated event was decided on a state that included the omitted events.
type Omitted struct {
	// Count is the number of omitted events.
	Count int64
	// Versions contains the versions of the first 100 of them, in ascending order.
	Versions []event.Version
}

// Counts describes the streams that match the filters of a read.
type Counts struct {
	// Total is the number of matching streams, up to 1,000.
	Total int
	// More reports whether the number of matching streams is greater than Total.
	More bool
	// Facets contains up to ten values of each field passed to [Facets], by field name. The most frequent value comes
	// first.
	Facets map[string][]Facet
	// Bounded reports whether Facets covers only 10,000 of the matching streams.
	Bounded bool
}

// Facet is a value of a field, as text, and the number of streams that have the value. Empty strings and strings of
// more than 100 characters are not counted.
type Facet struct {
	Value string
	Count int64
}
