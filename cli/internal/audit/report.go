package audit

import (
	"encoding/json"
	"fmt"
	"maps"

	"github.com/cqrsflow/cqrsflow/event"
)

// maxListed limits the differences that a Report lists for each source, and with that its memory.
const maxListed = 1000

// Source is what differs from the events in the log.
type Source string

// The values of Source.
const (
	InLog      Source = "log"
	InOutcomes Source = "outcomes"
	InHistory  Source = "history"
	InBackup   Source = "backup"
	// InOldHistory is a history from before a recovery. Its differences are the events that the log has lost.
	InOldHistory Source = "old history"
	// InPrevious is an earlier report.
	InPrevious Source = "previous"
)

// Report is the result of an audit.
type Report struct {
	Partitions []Partition `json:"partitions"`
	// HasBackup is true if a backup was compared. PreviousDigests is the number of compared earlier digests.
	HasBackup       bool `json:"hasBackup"`
	PreviousDigests int  `json:"previousDigests"`
	// Counts contains the number of differences of each source. Differences lists the first 1,000 of each.
	Counts      map[Source]int64 `json:"differenceCounts"`
	Differences []Difference     `json:"differences"`
	// IsLogInDoubt is true if a difference may mean that the log itself has changed. A rebuild would then destroy the
	// evidence. It is false if the history only lacks events.
	IsLogInDoubt bool `json:"logInDoubt"`
	// Outdated lists the read models whose rows are older than a recovery of the log. They cannot be compared.
	Outdated []string `json:"outdated,omitempty"`
	// Failures are the parts of the audit that could not run.
	Failures []Failure `json:"-"`
}

// Failure is a check that could not run. It is neither a difference nor an agreement.
type Failure struct {
	// Subject is what was not checked, such as "the log order".
	Subject string
	Err     error
}

// MarshalJSON encodes the error as its text.
func (f Failure) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"subject": f.Subject, "reason": f.Err.Error()})
}

func (r *Report) fail(subject string, err error) {
	r.Failures = append(r.Failures, Failure{Subject: subject, Err: err})
}

// clone returns a copy that later additions do not change.
func (r *Report) clone() Report {
	copied := *r
	copied.Counts = maps.Clone(r.Counts)
	return copied
}

// Partition describes the checked records of a partition.
type Partition struct {
	Log    string `json:"log"`
	Number int32  `json:"partition"`
	// Events and Outcomes are the numbers in the log. History and Backup are the numbers of events in these copies.
	Events   int64 `json:"events"`
	Outcomes int64 `json:"outcomes"`
	History  int64 `json:"history"`
	Backup   int64 `json:"backup"`
	// IsRecovered is true after a recovery or a restore. Earlier outcomes are neither checked nor counted.
	IsRecovered bool `json:"recovered,omitempty"`
	// Digest is the SHA-256 hash, in hexadecimal, of the events before the offset End
	// (docs/guides/backup.md#verify-the-data).
	End    int64  `json:"end"`
	Digest string `json:"digest"`
}

func (p Partition) String() string { return fmt.Sprintf("%s/%d", p.Log, p.Number) }

// Difference is a contradiction between a source and the events in the log.
type Difference struct {
	Source Source `json:"source"`
	// Subject is an event, a command or a partition.
	Subject string `json:"subject"`
	Detail  string `json:"detail"`
}

func (d Difference) String() string { return fmt.Sprintf("%s: %s: %s", d.Source, d.Subject, d.Detail) }

// add adds a difference that puts the log in doubt.
func (r *Report) add(source Source, subject, format string, args ...any) {
	r.IsLogInDoubt = true
	r.list(Difference{Source: source, Subject: subject, Detail: fmt.Sprintf(format, args...)})
}

func (r *Report) list(difference Difference) {
	r.Counts[difference.Source]++
	if r.Counts[difference.Source] <= maxListed {
		r.Differences = append(r.Differences, difference)
	}
}

// nameOf returns the subject of a difference in an event.
func nameOf(e *event.Envelope) string {
	return fmt.Sprintf("event %d of %s", e.Version, e.Address())
}
