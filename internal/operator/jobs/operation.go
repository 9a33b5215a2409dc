package jobs

import (
	"context"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/cqrsflow/cqrsflow/event"
)

// Author is who has asked for an operation. At least one field is set.
type Author struct {
	Principal string `json:"principal,omitempty" doc:"The authenticated principal, such as user:u-1."`
	Claimed   string `json:"claimed,omitempty" doc:"The name that the caller has given. It is not verified."`
}

// AuthorHeader is the HTTP header for Author.Claimed.
const AuthorHeader = "Cqrs-By"

// String returns, for example, "user:u-1" or "on-call (claimed)".
func (a Author) String() string {
	switch {
	case a.Claimed == "":
		return a.Principal
	case a.Principal == "":
		return a.Claimed + " (claimed)"
	default:
		return a.Principal + " for " + a.Claimed + " (claimed)"
	}
}

type authorKey struct{}

// WithAuthor returns a context whose operations are recorded with an author.
func WithAuthor(ctx context.Context, author Author) context.Context {
	return context.WithValue(ctx, authorKey{}, author)
}

// AuthorOf returns the author of a context, or the zero value.
func AuthorOf(ctx context.Context) Author {
	author, _ := ctx.Value(authorKey{}).(Author)
	return author
}

// Action is an operation without the list of its jobs.
type Action struct {
	ID       string    `json:"id"`
	Time     time.Time `json:"time"`
	Author   Author    `json:"author"`
	Verb     Verb      `json:"verb" example:"jobs drop"`
	Consumer string    `json:"consumer,omitempty"`
	Details  string    `json:"details,omitempty" doc:"Further arguments, such as the target of a seek."`
	Reason   string    `json:"reason,omitempty"`
	Applied  int       `json:"applied,omitempty" doc:"Number of jobs to which the verb has applied."`
	Lost     int       `json:"lost,omitempty" doc:"Number of jobs for which another verb came first."`

	Streams     []string `json:"streams,omitempty" doc:"The first five streams of the jobs to which the verb has applied, as [TENANT/]AGGREGATE/ID. Only the list of operations has them."`
	MoreStreams bool     `json:"moreStreams,omitempty" doc:"True if the verb has also applied to other streams."`
}

// String returns the verb, the author and the time.
func (a Action) String() string {
	return fmt.Sprintf("`%s` by %s at %s", a.Verb, a.Author, a.Time.Format(time.RFC3339))
}

// The limits of the texts that operators enter.
const (
	maxReasonBytes = 500
	maxNameBytes   = 100
)

// Check returns an error that wraps event.ErrInvalid if the action must not be recorded.
func (a Action) Check() error {
	switch {
	case a.Author.Principal == "" && strings.TrimSpace(a.Author.Claimed) == "":
		return fmt.Errorf("%w: `%s` needs an author: log in, or give your name with --by (in the API, the header %s)",
			event.ErrInvalid, a.Verb, AuthorHeader)
	case len(a.Author.Claimed) > maxNameBytes:
		return fmt.Errorf("%w: the author's name has more than %d bytes", event.ErrInvalid, maxNameBytes)
	case a.Verb == Drop && strings.TrimSpace(a.Reason) == "":
		return fmt.Errorf("%w: a drop needs a reason", event.ErrInvalid)
	case len(a.Reason) > maxReasonBytes:
		return fmt.Errorf("%w: the reason has more than %d bytes", event.ErrInvalid, maxReasonBytes)
	case strings.ContainsFunc(a.Author.Claimed+a.Reason, unicode.IsControl):
		return fmt.Errorf("%w: the author's name and the reason must not contain control characters", event.ErrInvalid)
	}

	return nil
}

// Operation is a record of the operations topic (internal/kafka/operations/FORMAT.md).
type Operation struct {
	Action
	Targets []Target `json:"targets,omitempty"`
	// PausedSince identifies the pause that a Resume ends, or during which a Drop was requested.
	PausedSince time.Time `json:"pausedSince,omitzero"`
	// Queued is true if the jobs are rows of package jobqueue, which then applies the operation.
	Queued bool `json:"queued,omitempty"`
	// Database identifies the only database in which a queued Redo creates jobs. Otherwise, the events would be
	// repeated once more after each loss.
	Database string `json:"database,omitempty"`
	// Acknowledged contains the partitions whose lost commands an operator has acknowledged.
	Acknowledged []Acknowledgement `json:"acknowledged,omitempty"`
	// Imports describes the files of an import.
	Imports []Import `json:"imports,omitempty"`
}

// Import says how the rows of a file were identified, so that a later run does not take them for new ones.
type Import struct {
	// Name is that from which the IDs of the commands are derived.
	Name   string `json:"name"`
	Tenant string `json:"tenant,omitempty"`
	// Command is the type of the commands of an import without code.
	Command string `json:"command,omitempty"`
	// Flags contains the flags on which the keys of the rows can depend, as they are written on the command line.
	Flags []string `json:"flags"`
	// Digits describes each part of the keys.
	Digits []DigitCounts `json:"digits,omitempty"`
}

// DigitCounts contains the lengths of whole numbers that were written with leading zeros, and of those without.
type DigitCounts struct {
	Padded []int `json:"padded,omitempty"`
	Plain  []int `json:"plain,omitempty"`
}

// CommandPartition identifies a partition of a commands topic. LogID changes when its offsets get a new meaning
// (topology.Recovery.LogID).
type CommandPartition struct {
	Topic  string `json:"topic"`
	Number int32  `json:"partition"`
	LogID  string `json:"logId"`
}

// Acknowledgement says that the commands before the offset End may stay without an outcome.
type Acknowledgement struct {
	CommandPartition
	End int64 `json:"end"`
}

// Target is a job that an operation names.
type Target struct {
	Ref
	Subject
	NeedsPause bool `json:"needsPause,omitempty" doc:"True in the drop of a job that is not dead."`
}

// ActionsRequest asks for a page of actions. Its fields mean the same as in a ListRequest.
type ActionsRequest struct {
	Consumer string `json:"consumer,omitempty"`
	Stream   string `json:"stream,omitempty"`
	Limit    int    `json:"limit,omitempty"`
	Cursor   string `json:"cursor,omitempty"`
}

// ActionPage is a part of the recorded actions, latest first.
type ActionPage struct {
	Items  []Action `json:"items" nullable:"false"`
	Cursor string   `json:"cursor,omitempty" doc:"Absent on the last page."`
}
