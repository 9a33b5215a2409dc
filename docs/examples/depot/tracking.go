package depot

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
)

// TrackingLink returns the path at which anyone can track the parcel.
func TrackingLink(secret []byte, id event.StreamID) string {
	return "/track/" + url.PathEscape(string(id)) + "?key=" + trackingKey(secret, id)
}

func trackingKey(secret []byte, id event.StreamID) string {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte("track/" + id))
	return fmt.Sprintf("%x", mac.Sum(nil))
}

// Tracking returns the route that serves tracking links. If the secret is empty, no link is valid.
func Tracking(secret []byte) cqrsflow.Part {
	track := func(w http.ResponseWriter, r *http.Request, app *cqrsflow.App) error {
		id := event.StreamID(r.PathValue("id"))
		key := r.URL.Query().Get("key")
		if len(secret) == 0 || !hmac.Equal([]byte(key), []byte(trackingKey(secret, id))) {
			return cqrsflow.Problem(http.StatusNotFound, "link_invalid", "This tracking link is not valid.")
		}

		row, err := cqrsflow.Read(app, Parcels).State(r.Context(), id)
		if err != nil {
			return err
		}

		w.Header().Set("Content-Type", "application/json")
		return json.NewEncoder(w).Encode(map[string]string{"status": row.State.Status, "depot": row.State.Depot})
	}

	return cqrsflow.Route("GET /track/{id}", track, cqrsflow.Public(), cqrsflow.AsService("tracking"))
}

// TrackingPolicy lets the route read parcels, and nothing else.
var TrackingPolicy = cqrsflow.Policies(`@id("tracking")
permit (principal == Service::"tracking", action == Action::"parcels.read", resource);`)
