package reads

import (
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// EventsQuery selects a page of a stream's events.
type EventsQuery struct {
	Stream Stream
	// After selects the events with a greater version.
	After event.Version
	// Limit is the maximum number of events, from 1 to MaxLimit.
	Limit int
	// LastPage selects the last page instead of the first.
	LastPage bool
	// NewestFirst reverses the order of the events, and implies LastPage.
	NewestFirst bool
	// Before selects the events with a smaller version, unless it is zero. It applies only with NewestFirst.
	Before event.Version
}

// OutcomesQuery selects a page of the outcomes of a stream's commands, latest first.
type OutcomesQuery struct {
	Stream Stream
	// Kinds selects outcomes by their kind. Nil selects all outcomes.
	Kinds []event.Kind
	// Before selects the commands with a smaller offset.
	Before int64
	// Limit is the maximum number of outcomes.
	Limit int
}

// ListQuery selects a page of a list.
type ListQuery struct {
	// Where contains conditions that must all hold.
	Where []readstore.Condition
	// Search contains the words of a full-text search, as the caller wrote them.
	Search string
	// Sort is the name of a field, with a leading "-" for descending order. By default, the best matches of Search
	// come first or, without Search, the newest streams.
	Sort string
	// Count requests the total number of matches with the first page.
	Count bool
	// Facets are the names of the fields whose values are counted for the first page.
	Facets []string
	// Limit is the maximum number of rows, from 1 to MaxLimit.
	Limit int
	// Cursor comes from the previous page. It is empty for the first page.
	Cursor string
}

// ListPage is the result of a ListQuery.
type ListPage struct {
	readstore.Found
	// Filling reports whether the list is still being filled, so that rows may be missing or old.
	Filling bool
}

// Arguments are the arguments of a custom query, by name.
type Arguments struct {
	// Path contains the variables of the path.
	Path map[string]string
	// Params contains the query parameters.
	Params map[string]string
	// IsDownload is copied to query.Request.
	IsDownload bool
}
