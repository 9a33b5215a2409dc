package pages

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// historySummary is the part of the overview with the totals and the latest events.
type historySummary struct {
	api.EventSummary
	// IsOff is true if the API does not serve the history. IsUnavailable is true if it has failed to read it.
	IsOff, IsUnavailable bool
}

// load requests the summary. A problem of the API is not an error, because the rest of the page helps to solve it.
func (s *historySummary) load(c *call) error {
	err := c.getOptional("/v1/events/summary", &s.EventSummary)
	failure, isProblem := errors.AsType[*api.Problem](err)
	if !isProblem {
		slices.SortStableFunc(s.Totals, byMostEvents)
		return err
	}

	s.IsOff = failure.Status == http.StatusNotFound
	s.IsUnavailable = !s.IsOff && failure.Status != http.StatusForbidden
	return nil
}

func byMostEvents(a, b api.AggregateTotals) int { return cmp.Compare(b.Events.Value, a.Events.Value) }

// Sum returns the totals of all aggregate types together.
func (s *historySummary) Sum() (sum api.AggregateTotals) {
	for _, totals := range s.Totals {
		sum.Streams = sum.Streams.Plus(totals.Streams)
		sum.Events = sum.Events.Plus(totals.Events)
		sum.Accepted = sum.Accepted.Plus(totals.Accepted)
		sum.Refused = sum.Refused.Plus(totals.Refused)
	}

	return sum
}

// HasEstimates reports whether any total is an estimate.
func (s *historySummary) HasEstimates() bool {
	sum := s.Sum()
	isEstimate := func(count operator.Count) bool { return count.Precision == operator.Estimated }
	return slices.ContainsFunc([]operator.Count{sum.Streams, sum.Events, sum.Accepted, sum.Refused}, isEstimate)
}
