package jobs

import (
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// FinishedRetention is how long a Finished is kept, unless a million later ones replace it.
const FinishedRetention = 7 * 24 * time.Hour

// FinishedCaveat accompanies every list of finished jobs that people read.
const FinishedCaveat = "A missing row proves nothing: a call can take effect without finishing its job. " +
	"Only subscribers record finished jobs. The last million rows are kept for seven days, and backups do not " +
	"include them. A drop adds no row, and its job stays in the list of jobs."

// Finished records that a subscriber has finished a job. It has none of the event's data. A job that is repeated, for
// example by a redo, has one for each time.
type Finished struct {
	ID ID `json:"id" example:"payouts:k3j5w2qhx7m4a6bd"`
	Subject
	Consumer  string    `json:"consumer"`
	Skipped   bool      `json:"skipped,omitempty" doc:"True if the event was skipped. Otherwise, a handler succeeded."`
	ReadAgain bool      `json:"readAgain,omitempty" doc:"True if a redo or a seek has repeated the event."`
	Attempts  int       `json:"attempts" doc:"The failed attempts and the last one, without interrupted ones."`
	Error     string    `json:"error,omitempty" doc:"The error of the last failed attempt."`
	Time      time.Time `json:"time" doc:"When the last call ended."`
}

// Result returns "succeeded" or "skipped".
func (f Finished) Result() string {
	if f.Skipped {
		return "skipped"
	}

	return "succeeded"
}

// FinishedRequest asks for a page of the finished jobs that match all of its filters. Empty filters match any job.
type FinishedRequest struct {
	ID       ID
	Consumer string
	Tenant   string
	// Stream is [TENANT/]AGGREGATE/ID.
	Stream string
	// From and Before limit Finished.Time.
	From, Before time.Time
	// Visible leaves out the jobs that the caller may not see.
	Visible Visibility
	// Limit is from 1 to MaxLimit. 0 means DefaultLimit.
	Limit int
	// Cursor is that of the previous page.
	Cursor string
}

// Visibility selects streams by their aggregate types and tenants. Unlike Filter.IsVisible, a database can evaluate it.
// The zero value selects no stream.
type Visibility struct {
	// Aggregates is ignored if AllAggregates is true, and Tenants if AllTenants is true. The tenant of a shared stream
	// is "".
	Aggregates, Tenants       []string
	AllAggregates, AllTenants bool
}

// AllStreams returns the Visibility that selects every stream.
func AllStreams() Visibility { return Visibility{AllAggregates: true, AllTenants: true} }

// FinishedPage is a part of the selected finished jobs, latest first.
type FinishedPage struct {
	Items  []Finished `json:"items" nullable:"false"`
	Cursor string     `json:"cursor,omitempty" doc:"Absent on the last page."`
}

// Cursor returns the cursor for the finished jobs that are listed after f.
func (f Finished) Cursor() string {
	return base64.RawURLEncoding.EncodeToString([]byte(f.Time.Format(time.RFC3339Nano) + " " + string(f.ID)))
}

// ParseFinishedCursor returns the time and the ID in a result of Finished.Cursor. Errors wrap event.ErrInvalid.
func ParseFinishedCursor(cursor string) (time.Time, ID, error) {
	decoded, decodeErr := base64.RawURLEncoding.DecodeString(cursor)
	timeText, id, _ := strings.Cut(string(decoded), " ")
	finishedAt, timeErr := time.Parse(time.RFC3339Nano, timeText)
	if decodeErr != nil || timeErr != nil || id != Printable(id) {
		return time.Time{}, "", fmt.Errorf("%w: the cursor is not that of a page of finished jobs", event.ErrInvalid)
	}

	return finishedAt, ID(id), nil
}
