// Package elastictest provides a fake of the parts of Elasticsearch that cqrsflow uses. The test supplies the responses
// to searches.
package elastictest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Server is a fake Elasticsearch. It is safe for concurrent use.
type Server struct {
	URL  string
	t    testing.TB
	http *httptest.Server

	mu             sync.Mutex
	indexes        map[string]*index
	created        int                      // the number of indexes created so far, from which their UUIDs are derived
	deleted        []map[string]string      // see Deleted
	reject         func(id string) int      // see Reject
	search         func(body string) string // see Search
	bulks          int                      // the number of bulk requests
	refreshes      int                      // the number of refresh requests
	failingRefresh int                      // the number of the refresh that fails
}

// index is an index of the fake. Its documents and their versions are keyed by ID.
type index struct {
	uuid      string
	documents map[string]string
	versions  map[string]int64
}

func (x *index) visible() map[string]string {
	documents := maps.Clone(x.documents)
	maps.DeleteFunc(documents, func(_, document string) bool { return isTombstone(document) })
	return documents
}

// New starts a server, which ends with the test.
func New(t testing.TB) *Server {
	s := &Server{t: t, indexes: map[string]*index{}}
	s.http = httptest.NewServer(s)
	t.Cleanup(s.http.Close)
	s.URL = s.http.URL
	return s
}

// Stop makes the server unreachable.
func (s *Server) Stop() { s.http.Close() }

// Reject sets the function that chooses the result for each document in a bulk request. The function returns an HTTP
// status, or 0 to accept the document. Tombstones are always accepted.
func (s *Server) Reject(status func(id string) int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reject = status
}

// Search sets the function that returns the JSON response to a search request.
func (s *Server) Search(respond func(body string) string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.search = respond
}

// Names returns the names of all indexes, sorted.
func (s *Server) Names() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.indexes))
}

// Documents returns the documents of an index by ID, without tombstones.
func (s *Server) Documents(name string) map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if idx := s.indexes[name]; idx != nil {
		return idx.visible()
	}

	return nil
}

// Deleted returns the documents of each deleted index, in the order of deletion.
func (s *Server) Deleted() []map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.deleted)
}

// Bulks returns the number of bulk requests.
func (s *Server) Bulks() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bulks
}

// Refreshes returns the number of requests to make documents visible.
func (s *Server) Refreshes() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refreshes
}

// FailRefresh makes the nth refresh from now fail on one shard.
func (s *Server) FailRefresh(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failingRefresh = s.refreshes + n
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the caller has gone
	}

	s.mu.Lock()
	status, out := s.handle(r, strings.Trim(r.URL.Path, "/"), body)
	s.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(out) // fails only if the caller has gone
}

// object is a JSON object.
type object = map[string]any

// errorResponse returns the status and the body of an error in Elasticsearch's format.
func errorResponse(status int, typ string) (int, any) {
	return status, object{"status": status, "error": object{"type": typ, "reason": "no"}}
}

// handle returns the status and the body of the response to a request. The caller holds mu.
func (s *Server) handle(r *http.Request, path string, body []byte) (int, any) {
	name, rest, _ := strings.Cut(path, "/")
	if prefix, ok := strings.CutSuffix(name, "*"); ok {
		found := object{}
		for name := range s.indexes {
			if strings.HasPrefix(name, prefix) {
				found[name] = object{"aliases": object{name + "-write": object{}}}
			}
		}

		return http.StatusOK, found
	}

	if rest == "_bulk" {
		s.bulks++
		return s.bulk(s.indexes[strings.TrimSuffix(name, "-write")], body)
	}

	idx := s.indexes[strings.TrimSuffix(name, "-write")]
	switch {
	case r.Method == http.MethodPut && rest == "" && idx != nil:
		return errorResponse(http.StatusBadRequest, "resource_already_exists_exception")
	case r.Method == http.MethodPut && rest == "":
		s.created++
		s.indexes[name] = &index{
			uuid:      fmt.Sprint("uuid-", s.created),
			documents: map[string]string{},
			versions:  map[string]int64{},
		}
	case rest == "_mget":
		return s.get(idx, body)
	case idx == nil && r.Method == http.MethodDelete: // succeeds, because the client sets ignore_unavailable
	case idx == nil:
		return errorResponse(http.StatusNotFound, "index_not_found_exception")
	case r.Method == http.MethodDelete:
		s.deleted = append(s.deleted, idx.visible())
		delete(s.indexes, name)
	case rest == "_refresh":
		s.refreshes++
		if s.refreshes == s.failingRefresh {
			return http.StatusOK, object{"_shards": object{"failed": 1}}
		}
	case rest == "_search" && s.search != nil:
		return http.StatusOK, json.RawMessage(s.search(string(body)))
	case rest == "_count" && r.URL.Query().Get("q") == "cqrsflow.rejected:true":
		return http.StatusOK, object{"count": idx.countRejected()}
	case rest == "_settings":
		return http.StatusOK, object{name: object{"settings": object{"index": object{"uuid": idx.uuid}}}}
	default:
		s.t.Errorf("the fake of Elasticsearch does not support %s %s", r.Method, path)
	}

	return http.StatusOK, object{}
}

// countRejected returns the number of tombstones that stand for rejected documents.
func (x *index) countRejected() (count int) {
	for _, document := range x.documents {
		if strings.Contains(document, `"rejected":true`) {
			count++
		}
	}

	return count
}

// get returns the versions of documents.
func (s *Server) get(idx *index, body []byte) (int, any) {
	var request struct{ IDs []string }
	if err := json.Unmarshal(body, &request); err != nil {
		s.t.Errorf("%v in %s", err, body)
	}

	var documents []object
	for _, id := range request.IDs {
		if idx == nil {
			documents = append(documents, object{"error": object{"type": "index_not_found_exception"}})
			continue
		}

		document := object{"found": idx.documents[id] != "", "_version": idx.versions[id]}
		if idx.documents[id] != "" {
			document["_source"] = json.RawMessage(idx.documents[id])
		}

		documents = append(documents, document)
	}

	return http.StatusOK, object{"docs": documents}
}

// bulk applies actions as Elasticsearch does with the version type external_gte, which also accepts an equal version.
// If the alias does not exist, idx is nil and every action fails.
func (s *Server) bulk(idx *index, body []byte) (int, any) {
	items := []object{}
	var hasErrors bool
	lines := bytes.Split(bytes.TrimSuffix(body, []byte("\n")), []byte("\n"))
	for i := 0; i < len(lines); i++ {
		var action map[string]struct {
			ID      string `json:"_id"`
			Version int64
			Type    string `json:"version_type"`
		}
		if err := json.Unmarshal(lines[i], &action); err != nil {
			s.t.Errorf("%v in %s", err, lines[i])
		}

		for name, metadata := range action {
			status := http.StatusOK
			var rejection int
			if s.reject != nil && !isTombstone(string(lines[i+1])) {
				rejection = s.reject(metadata.ID)
			}

			switch {
			case idx == nil:
				status = http.StatusNotFound
			case rejection != 0:
				status = rejection
			case metadata.Type != "external_gte" || metadata.Version < idx.versions[metadata.ID]:
				status = http.StatusConflict
			}

			if name == "index" {
				i++ // the next line is the document
			}

			hasErrors = hasErrors || status != http.StatusOK
			item := object{"status": status}
			switch {
			case status != http.StatusOK:
				item["error"] = object{"type": "no", "reason": "rejected by the fake"}
			case name == "index":
				idx.versions[metadata.ID] = metadata.Version
				idx.documents[metadata.ID] = string(lines[i])
			default:
				idx.versions[metadata.ID] = metadata.Version
				delete(idx.documents, metadata.ID)
			}

			items = append(items, object{name: item})
		}
	}

	return http.StatusOK, object{"errors": hasErrors, "items": items}
}

// isTombstone reports whether a document takes the place of a deleted or a rejected one.
func isTombstone(document string) bool {
	return document == `{"cqrsflow":{"hidden":true}}` || document == `{"cqrsflow":{"hidden":true,"rejected":true}}`
}
