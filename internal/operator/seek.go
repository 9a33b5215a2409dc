package operator

import (
	"fmt"
	"time"
)

// SeekRequest asks to move a consumer. The OpenAPI document describes the fields, as the parameters of seekConsumer.
type SeekRequest struct {
	Consumer string
	To       string
	All      bool
	Yes      bool

	Confirm        string
	RepeatRejected string
}

// SeekPlan describes what a seek repeats and skips.
type SeekPlan struct {
	Moves       []Move   `json:"moves" nullable:"false"`
	Repeats     int64    `json:"repeats" doc:"Number of events or records that are handled again."`
	Skips       int64    `json:"skips" doc:"Number of events or records that are never handled."`
	UpperBound  bool     `json:"upperBound,omitempty" doc:"True if the real numbers can be lower than repeats and skips."`
	DeadLetters int      `json:"deadLetters" doc:"Number of the consumer's dead jobs. They stay dead."`
	Notes       []string `json:"notes,omitempty" doc:"Further consequences, as sentences for the operator."`
	Executed    bool     `json:"executed" doc:"False if nothing has been changed."`

	SkipsWaiting int64 `json:"skipsWaiting" doc:"Number of the skipped events or records that were waiting for a retry."`
	Dropped      int64 `json:"dropped" doc:"Number of events or records after the new position that stay dropped."`

	Confirmation string `json:"confirmation,omitempty" doc:"The value for confirm. Absent if the plan has been executed."`

	Rejected *Rejected `json:"rejected,omitempty" doc:"The rejected commands of a reactor that would be decided again."`
}

// Rejected lists the rejected commands that a seek makes a reactor send again.
type Rejected struct {
	Count        int               `json:"count"`
	Commands     []RejectedCommand `json:"commands,omitempty" doc:"The first 1,000 commands. Absent unless the caller may read the history of all streams, and has the permission pipeline.repair."`
	Confirmation string            `json:"confirmation" doc:"The value for repeatRejected."`
}

// RejectedCommand is an element of Rejected.
type RejectedCommand struct {
	Stream string    `json:"stream"`
	ID     string    `json:"id"`
	Type   string    `json:"type"`
	Code   string    `json:"code"`
	Time   time.Time `json:"time"`
}

// Move is the change of a consumer's position in one partition.
type Move struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      *int64 `json:"from,omitempty" doc:"The offset of the next record before the seek. Absent if it is not known."`
	To        int64  `json:"to" doc:"The offset of the next record after the seek."`
	Repeats   int64  `json:"repeats"`
	Skips     int64  `json:"skips"`
}

// Add adds a move to the plan and to its totals.
func (p *SeekPlan) Add(move Move) {
	p.Moves = append(p.Moves, move)
	p.Repeats += move.Repeats
	p.Skips += move.Skips
	p.UpperBound = p.UpperBound || move.From == nil
}

// Note adds a sentence for the operator.
func (p *SeekPlan) Note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}
