package httpserver

import (
	"fmt"
	"net/http"

	"github.com/rs/cors"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// preflightMaxAge is how long a browser may cache the response to a preflight request, in seconds.
const preflightMaxAge = 600

// Origins lists the sites whose pages may read responses and send requests that change data. It is safe for concurrent
// use.
type Origins struct {
	// CORS sets the headers that let those pages read responses. It is nil if no site is listed.
	CORS *cors.Cors
	// Sites rejects mutating requests from the pages of all other sites.
	Sites *http.CrossOriginProtection
}

// NewOrigins returns the Origins for sites such as https://shop.example. If the list is empty, only pages of the same
// origin can use the API. Errors wrap event.ErrConfig.
func NewOrigins(origins []string) (*Origins, error) {
	result := &Origins{Sites: http.NewCrossOriginProtection()}
	for _, origin := range origins {
		if err := result.Sites.AddTrustedOrigin(origin); err != nil {
			return nil, fmt.Errorf("%w: the origin %q must look like https://shop.example: %w",
				event.ErrConfig, origin, err)
		}
	}

	if len(origins) > 0 {
		result.CORS = cors.New(cors.Options{
			AllowedOrigins: origins,
			AllowedMethods: []string{
				http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch,
				http.MethodDelete, http.MethodHead,
			},
			// A list of headers would protect nothing, because clients other than browsers can send and read all of
			// them. It would only break libraries that add headers, such as those for tracing.
			AllowedHeaders:       []string{"*"},
			ExposedHeaders:       []string{"*"},
			MaxAge:               preflightMaxAge,
			OptionsSuccessStatus: http.StatusNoContent,
		})
	}

	return result, nil
}

// Protect returns a handler for an API that is not behind a gateway. Pages of the listed sites may use the API. Pages
// of other sites cannot change any data.
//
// Requests for which isPublic returns true are passed on unchanged. They must not be authenticated by cookies.
func (o *Origins) Protect(next http.Handler, isPublic func(*http.Request) bool) http.Handler {
	checked := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isPublic(r) {
			next.ServeHTTP(w, r)
			return
		}

		if err := o.Sites.Check(r); err != nil {
			api.CrossOrigin().Write(w, r, api.TraceOf(r.Header).TraceID)
			return
		}

		WithoutOrigin(r.Header)
		next.ServeHTTP(w, r)
	})
	if o.CORS == nil {
		return checked
	}

	return o.CORS.Handler(checked)
}

// WithoutOrigin removes the origin headers after they have been checked. Otherwise backends would compare the origin
// with their own host, and reject the request.
func WithoutOrigin(h http.Header) {
	h.Del("Origin")
	h.Del("Sec-Fetch-Site")
}
