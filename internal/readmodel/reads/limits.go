package reads

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"
)

// Limits on the arguments of queries.
const (
	// MaxLimit is the maximum number of items on a page.
	MaxLimit = 200
	// MaxValues is the maximum number of values in one filter.
	MaxValues = 100
	// maxTextBytes is the maximum length of a text argument.
	maxTextBytes = 1000
)

// Limits on the time of queries.
const (
	// DefaultWait is how long a query waits for positions if its Request has no Timeout.
	DefaultWait = 10 * time.Second
	// MaxWait is the longest time that a query waits for positions.
	MaxWait = 60 * time.Second
	// MinWait is the shortest useful timeout. It is just long enough to find out that a read model has already reached
	// the positions.
	MinWait = 100 * time.Millisecond
	// ReadTimeout limits how long a query reads after it has waited for positions.
	ReadTimeout = 15 * time.Second
	// LookupTimeout limits how long the response to a command waits for data that did not arrive with the outcome.
	LookupTimeout = time.Second
	// LiveRefresh is the longest time between two runs of a live query. A result can change even without new events,
	// because of a rebuild, a change of policies, or the passing of time.
	LiveRefresh = 30 * time.Second
)

// exemptKey marks a context whose reads are not limited by quotas.
type exemptKey struct{}

// WithoutQuota returns a context whose reads may use all connections. It is for the reads of the application itself,
// which often serve many users.
func WithoutQuota(ctx context.Context) context.Context {
	return context.WithValue(ctx, exemptKey{}, true)
}

// IsExemptFromQuota reports whether a context comes from WithoutQuota.
func IsExemptFromQuota(ctx context.Context) bool { return ctx.Value(exemptKey{}) != nil }

// CheckText rejects a text that is too long, or that PostgreSQL cannot store. The error is written for the caller.
func CheckText(text string) error {
	switch {
	case !utf8.ValidString(text):
		return errors.New("it is not valid UTF-8")
	case strings.ContainsRune(text, 0):
		return errors.New("it contains a NUL character")
	case len(text) > maxTextBytes:
		return fmt.Errorf("it has %d bytes; at most %d are allowed", len(text), maxTextBytes)
	}

	return nil
}

// MayBeEmpty reports whether a parameter may have an empty value. Most may not, because a filter that is empty by
// mistake would select everything. A search form may send an empty "q", and the first page has an empty "cursor".
func MayBeEmpty(param string) bool { return param == "q" || param == "cursor" }
