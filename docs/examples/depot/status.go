package depot

import (
	"encoding/json"
	"net/http"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
)

// Status is a route whose response has a type in the OpenAPI document.
var Status = cqrsflow.Route("GET /v1/statuses/{id}", status, cqrsflow.Returns[StatusResponse](http.StatusOK))

// StatusResponse is the response of the route Status.
type StatusResponse struct {
	Status string `json:"status" doc:"One of booked, paid and dispatched."`
}

func status(w http.ResponseWriter, r *http.Request, app *cqrsflow.App) error {
	row, err := cqrsflow.Read(app, Parcels).State(r.Context(), event.StreamID(r.PathValue("id")))
	if err != nil {
		return err
	}

	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(StatusResponse{Status: row.State.Status})
}
