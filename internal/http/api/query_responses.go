package api

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// StateList is a page of a list.
type StateList struct {
	Items      []json.RawMessage  `json:"items" nullable:"false"`
	Total      *int               `json:"total,omitempty" doc:"Number of matches on all pages, up to 1000; only on the first page."`
	More       bool               `json:"more,omitempty" doc:"True if there are more matches than total."`
	Facets     map[string][]Facet `json:"facets,omitempty" doc:"The most frequent values of each requested facet; only on the first page."`
	Bounded    bool               `json:"bounded,omitempty" doc:"True if facets and relevance cover only 10000 of the matches."`
	Incomplete bool               `json:"incomplete,omitempty" doc:"True if the search may lack matches: rows have changed their rank since the previous page, or a row is too long to be searched for a phrase."`
	Filling    bool               `json:"filling,omitempty" doc:"True if the list is still being filled, so that items may be missing or old."`
	// Highlights is keyed by the stream's ID, and then by the name of the text field.
	Highlights map[string]map[string][]string `json:"highlights,omitempty" doc:"The passages that contain the search words, by item and field, as HTML. Matches are in <em>, and everything else is escaped."`
	Cursor     string                         `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// RowList is a page of a table.
type RowList struct {
	Items   []json.RawMessage `json:"items" nullable:"false"`
	Total   *int              `json:"total,omitempty" doc:"Number of matches on all pages, up to 1000; only on the first page."`
	More    bool              `json:"more,omitempty" doc:"True if there are more matches than total."`
	Filling bool              `json:"filling,omitempty" doc:"True if the items are those of another release, so that they may be old."`
	Cursor  string            `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// Facet is one value of a field, with the number of matching streams that have this value.
type Facet struct {
	Value string `json:"value"`
	Count int64  `json:"count"`
}

// StatePage is a page of states.
type StatePage struct {
	Items  []json.RawMessage `json:"items" doc:"Latest first." nullable:"false"`
	Cursor string            `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// StateAt is the state of an aggregate at some version.
type StateAt struct {
	Version    int64            `json:"version" doc:"Version of the last event that the state includes."`
	RecordedAt string           `json:"recordedAt" format:"date-time" doc:"When that event was appended."`
	Omitted    *OmittedVersions `json:"omitted,omitempty" doc:"Present if the state leaves out earlier versions, which happened after effectiveAt, but includes a backdated event that follows them. The aggregate has never had such a state."`
	State      json.RawMessage  `json:"state"`
}

// OmittedVersions describes the events that a state leaves out before its own version.
type OmittedVersions struct {
	Count    int64   `json:"count" doc:"Number of omitted events."`
	Versions []int64 `json:"versions" doc:"The versions of the first 100 of them, in ascending order." nullable:"false"`
}

// String returns a phrase such as "2 earlier versions (4, 7)".
func (o *OmittedVersions) String() string {
	versions := make([]string, len(o.Versions))
	for i, version := range o.Versions {
		versions[i] = strconv.FormatInt(version, 10)
	}

	if o.Count > int64(len(o.Versions)) {
		versions = append(versions, "…")
	}

	list := strings.Join(versions, ", ")
	if o.Count == 1 {
		return "the earlier version " + list
	}

	return fmt.Sprintf("%d earlier versions (%s)", o.Count, list)
}

// EventList is a page of events.
type EventList struct {
	Items  []Event `json:"items" doc:"Oldest first, unless order is newest." nullable:"false"`
	Cursor string  `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// Related is an event together with its stream. Events are related if they have the same correlation ID.
type Related struct {
	Aggregate string `json:"aggregate" doc:"The type of the stream." example:"order"`
	Stream    string `json:"stream" doc:"The ID of the stream." example:"o-1"`
	CausedBy  string `json:"causedBy,omitempty" doc:"The event for which a reactor sent this event's command, as aggregate, stream and sequence. Present only if that event is on the same page." example:"order/o-1/2"`
	Event
}

// RelatedCommand is a refused command with the requested correlation ID, together with its aggregate type.
type RelatedCommand struct {
	Aggregate string `json:"aggregate" doc:"The type of the stream." example:"order"`
	operator.RefusedCommand
}

// RelatedList is a page of related events, which can belong to several streams.
type RelatedList struct {
	Refused []RelatedCommand `json:"refused,omitempty" doc:"Commands with this ID or correlation ID that were refused, at most 100. Present only on the first page."`
	Items   []Related        `json:"items" doc:"In the order of recording, or its reverse if order is newest." nullable:"false"`
	Cursor  string           `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// EventSummary says what has happened in the aggregate types whose whole history the caller may see.
type EventSummary struct {
	Totals []AggregateTotals `json:"totals" nullable:"false"`
	Latest []LatestEvent     `json:"latest" doc:"At most ten events, the latest first. Deleted streams are left out." nullable:"false"`
}

// AggregateTotals are the numbers of one aggregate type, including its deleted streams.
type AggregateTotals struct {
	Aggregate string         `json:"aggregate" example:"order"`
	Streams   operator.Count `json:"streams"`
	Events    operator.Count `json:"events"`
	Accepted  operator.Count `json:"accepted" doc:"Accepted commands. A transaction counts for the type of its last event."`
	Refused   operator.Count `json:"refused" doc:"Commands that were refused, within history.rejection_retention."`
}

// LatestEvent identifies an event, without its data.
type LatestEvent struct {
	Aggregate    string    `json:"aggregate" doc:"The type of the stream." example:"order"`
	Stream       string    `json:"stream" doc:"The ID of the stream." example:"o-1"`
	Sequence     int64     `json:"sequence" doc:"The version of the stream after the event."`
	Type         string    `json:"type" example:"order.v1.OrderPaid"`
	RecordedTime time.Time `json:"recordedTime"`
}

// Refusal is a command that was refused.
type Refusal struct {
	RelatedCommand
	Outcome       string `json:"outcome" enum:"rejected,conflict,denied,invalid"`
	Sender        string `json:"sender" example:"service:billing"`
	Tenant        string `json:"tenant,omitempty"`
	ClaimedTenant string `json:"claimedTenant,omitempty" doc:"The tenant that a command names without a valid signature."`
}

// RefusalGroup counts the refusals of one sender with one code.
type RefusalGroup struct {
	Sender string    `json:"sender" example:"service:billing"`
	Code   string    `json:"code" example:"order_not_paid"`
	Count  int64     `json:"count"`
	Last   time.Time `json:"last"`
}

// RefusalList is a page of refusals.
type RefusalList struct {
	Groups []RefusalGroup `json:"groups,omitempty" doc:"The 50 largest groups among the latest 100,000 matches. Present only on the first page."`
	Items  []Refusal      `json:"items" doc:"The latest first." nullable:"false"`
	Cursor string         `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// Preview reports whether a stream would accept a command in its current state.
type Preview struct {
	Command  string `json:"command" doc:"The command's name in its path." example:"ship"`
	Accepted bool   `json:"accepted" doc:"False if the aggregate's rules would reject the command. Even if true, a transaction can be rejected, and so can a command whose fields differ from its example."`
	Code     string `json:"code,omitempty" doc:"The reason why the command would be rejected, as a code." example:"order_not_paid"`
	Detail   string `json:"detail,omitempty" doc:"The reason as text."`
}

// PreviewList contains the commands that the caller may send.
type PreviewList struct {
	Items []Preview `json:"items" nullable:"false"`
}

// These types stand for responses in an Endpoint, whose schemas only the documents know.
type (
	// State is the state of a stream, with its ID and version.
	State json.RawMessage
	// Outcome is an Accepted or a Problem.
	Outcome json.RawMessage
)
