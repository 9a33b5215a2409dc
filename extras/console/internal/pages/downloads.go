package pages

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// downloadAddress returns the address from which the browser gets the rows of an API's path as a file.
func downloadAddress(path string, query url.Values) string {
	query = maps.Clone(query)
	for _, name := range pagingParams {
		query.Del(name)
	}

	return pageAddress("/downloads"+strings.TrimPrefix(path, "/v1"), query)
}

// hasDownload reports whether a path of the API responds with CSV.
func (c *catalog) hasDownload(path string) bool {
	return slices.ContainsFunc(c.Aggregates, func(a aggregate) bool { return a.HasList && "/v1/"+a.Plural == path }) ||
		slices.ContainsFunc(c.Tables, func(t reportTable) bool { return t.Path == path }) ||
		slices.ContainsFunc(c.Queries, func(q customQuery) bool { return q.HasDownload && "/v1/"+q.Name == path })
}

// download passes a file of the API on to the browser, which has a cookie instead of the user's token.
func (c *call) download() error {
	known, err := c.loadCatalog()
	if err != nil {
		return err
	}

	path := "/v1/" + c.r.PathValue("path")
	if !known.hasDownload(path) {
		return notFound("This download does not exist.")
	}

	file := &downloadWriter{call: c}
	_, err = c.requestAsUser(http.MethodGet, path+"?"+c.r.URL.Query().Encode(), nil, file, "Accept", api.CSVContentType)
	if !file.hasBegun {
		return err
	}

	if err != nil || strconv.Itoa(file.bytes) != file.Header().Get("Content-Length") {
		panic(http.ErrAbortHandler) // The browser must not take a part for the whole file.
	}

	return nil
}

// downloadWriter sends a successful response to the browser at once, because it can be large. It buffers any other.
type downloadWriter struct {
	*api.ResponseBuffer
	call     *call
	hasBegun bool
	bytes    int
}

func (w *downloadWriter) Write(data []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.Status != http.StatusOK {
		return w.ResponseBuffer.Write(data)
	}

	if !w.hasBegun {
		w.hasBegun = true
		w.call.writeCookies()
		for _, name := range []string{"Content-Type", "Content-Disposition", "Content-Length"} {
			w.call.w.Header().Set(name, w.Header().Get(name))
		}
	}

	n, err := w.call.w.Write(data)
	w.bytes += n
	return n, err
}
