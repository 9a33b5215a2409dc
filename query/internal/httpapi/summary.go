package httpapi

import "github.com/cqrsflow/cqrsflow/internal/http/api"

// getSummary is GET /v1/events/summary: the totals and the latest events of all streams.
func (h *Handler) getSummary(call *api.Call) error {
	req, err := api.QueryRequest(call)
	if err != nil {
		return err
	}

	found, err := h.service.Summary(call.Request.Context(), req)
	if err != nil {
		return err
	}

	summary := api.EventSummary{Totals: []api.AggregateTotals{}, Latest: []api.LatestEvent{}}
	for _, totals := range found.Totals {
		summary.Totals = append(summary.Totals, api.AggregateTotals(totals))
	}

	for _, latest := range found.Latest {
		summary.Latest = append(summary.Latest, api.LatestEvent{
			Aggregate:    latest.Aggregate,
			Stream:       latest.Stream,
			Sequence:     int64(latest.Version),
			Type:         latest.Type,
			RecordedTime: latest.RecordedTime.UTC(),
		})
	}

	return call.WriteTagged("", summary)
}
