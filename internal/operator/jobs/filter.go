package jobs

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/cqrsflow/cqrsflow/event"
)

// Filter selects the jobs that match all of its fields. An empty field matches every job.
type Filter struct {
	IDs      []ID    `json:"ids,omitempty"`
	Consumer string  `json:"consumer,omitempty"`
	States   []State `json:"states,omitempty"`
	Tenant   string  `json:"tenant,omitempty"`
	// Stream is [TENANT/]AGGREGATE/ID.
	Stream string `json:"stream,omitempty"`
	// Error is a part of Job.Error in any case, or a whole Group.Error.
	Error string `json:"error,omitempty"`
	// From and Before limit Job.Since.
	From   time.Time `json:"from,omitzero"`
	Before time.Time `json:"before,omitzero"`
	// IsVisible leaves out the jobs that the caller may not see. It may be nil.
	IsVisible func(Subject) bool `json:"-"`
}

// Check returns an error that wraps event.ErrInvalid if the filter could only select nothing by mistake.
func (f Filter) Check() error {
	for _, id := range f.IDs {
		if _, err := ParseID(string(id)); err != nil {
			return err
		}
	}

	for _, state := range f.States {
		if !slices.Contains([]State{Waiting, Blocked, Dead, Dropped}, state) {
			return fmt.Errorf("%w: the state %.100q is not waiting, blocked, dead or dropped", event.ErrInvalid, state)
		}
	}

	if f.Stream != "" && !strings.Contains(f.Stream, "/") {
		return fmt.Errorf("%w: the stream %.100q is not [TENANT/]AGGREGATE/ID", event.ErrInvalid, f.Stream)
	}

	return nil
}

// Matcher returns a function that reports whether the filter selects a job.
func (f Filter) Matcher() func(Job) bool {
	ids := map[ID]bool{}
	for _, id := range f.IDs {
		ids[id] = true
	}

	errorPart := strings.ToLower(f.Error)
	return func(job Job) bool {
		switch {
		case len(ids) > 0 && !ids[job.ID],
			f.Consumer != "" && f.Consumer != job.Consumer,
			len(f.States) > 0 && !slices.Contains(f.States, job.State),
			f.Tenant != "" && f.Tenant != job.Address().Tenant,
			f.Stream != "" && f.Stream != job.StreamName(),
			job.Since.Before(f.From),
			!f.Before.IsZero() && !job.Since.Before(f.Before),
			f.IsVisible != nil && !f.IsVisible(job.Subject):
			return false
		}

		return errorPart == "" || strings.Contains(strings.ToLower(job.Error), errorPart) ||
			errorPattern(job) == f.Error
	}
}

// errorPattern returns the error of a job with * for the words that differ between jobs with the same cause: the ID of
// the stream, and words with digits that do not look like the code of an error.
func errorPattern(job Job) string {
	isSeparator := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '-' && r != '_' }
	stream := string(job.Address().Stream)

	var pattern strings.Builder
	rest := job.Error
	for word := range strings.FieldsFuncSeq(job.Error, isSeparator) {
		var separators string
		separators, rest, _ = strings.Cut(rest, word)
		if word == stream || (strings.ContainsFunc(word, unicode.IsDigit) && !errorCode.MatchString(word)) {
			word = "*"
		}

		pattern.WriteString(separators)
		pattern.WriteString(word)
	}

	return pattern.String() + rest
}

// errorCode matches the HTTP status of a failure, a short code such as R01, and the version in the name of a type.
var errorCode = regexp.MustCompile(`^([45][0-3]\d|[A-Z]{1,3}\d{1,3}|v\d)$`)
