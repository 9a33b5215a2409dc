package depot

import (
	"fmt"
	"net/http"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
)

// Label is the route that prints the label of a parcel.
var Label = cqrsflow.Route("GET /v1/labels/{id}", label, cqrsflow.RouteSummary("Print the label of a parcel."))

func label(w http.ResponseWriter, r *http.Request, app *cqrsflow.App) error {
	row, err := cqrsflow.Read(app, Parcels).State(r.Context(), event.StreamID(r.PathValue("id")))
	if err != nil {
		return err // 404 if the parcel does not exist
	}

	_, err = fmt.Fprintf(w, "Parcel %s\n%s\n", row.ID, row.State.Address)
	return err
}
