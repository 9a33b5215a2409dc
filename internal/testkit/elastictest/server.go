// Package elastictest has a fake of the parts of Elasticsearch that cqrsflow uses. It answers searches as a
// test says.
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

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/mirror"
)

// Server is a fake Elasticsearch. It is safe for concurrent use.
type Server struct {
	URL  string
	t    testing.TB
	http *httptest.Server

	mu      sync.Mutex
	indexes map[string]*index
	made    int
	deleted []map[string]string
	refuse  func(id string) int
	search  func(body string) string
	bulks   int
	fresh   int
	partial int // the number of the refresh that fails
}

type index struct {
	uuid      string
	documents map[string]string
	versions  map[string]int64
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

// Client returns a client for the server.
func (s *Server) Client() *mirror.Client {
	s.t.Helper()
	c, err := mirror.Connect(mirror.ClientConfig{URLs: []string{s.URL}})
	if err != nil {
		s.t.Fatal(err)
	}

	s.t.Cleanup(c.Close)
	return c
}

// Reject sets what answers for each document that is sent: an HTTP status, or 0 to accept it.
func (s *Server) Reject(status func(id string) int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuse = status
}

// Search sets what answers searches, in JSON.
func (s *Server) Search(answer func(body string) string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.search = answer
}

// Names returns the names of all indexes, sorted.
func (s *Server) Names() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.indexes))
}

// Documents returns the documents of an index by ID.
func (s *Server) Documents(name string) map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if x := s.indexes[name]; x != nil {
		return maps.Clone(x.documents)
	}

	return nil
}

// Deleted returns what was in the indexes that have been deleted, in that order.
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
	return s.fresh
}

// FailRefresh makes the nth refresh from now fail on one shard.
func (s *Server) FailRefresh(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partial = s.fresh + n
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the caller has gone
	}

	s.mu.Lock()
	status, out := s.answer(r, strings.Trim(r.URL.Path, "/"), body)
	s.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(out) // fails only if the caller has gone
}

type object = map[string]any

func refused(status int, typ string) (int, any) {
	return status, object{"status": status, "error": object{"type": typ, "reason": "no"}}
}

func (s *Server) answer(r *http.Request, path string, body []byte) (int, any) {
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

	x := s.indexes[name]
	switch {
	case r.Method == http.MethodPut && rest == "" && x != nil:
		return refused(http.StatusBadRequest, "resource_already_exists_exception")
	case r.Method == http.MethodPut && rest == "":
		s.made++
		s.indexes[name] = &index{
			uuid:      fmt.Sprint("uuid-", s.made),
			documents: map[string]string{},
			versions:  map[string]int64{},
		}
	case x == nil && r.Method == http.MethodDelete: // ignore_unavailable
	case x == nil:
		return refused(http.StatusNotFound, "index_not_found_exception")
	case r.Method == http.MethodDelete:
		s.deleted = append(s.deleted, x.documents)
		delete(s.indexes, name)
	case rest == "_refresh":
		s.fresh++
		if s.fresh == s.partial {
			return http.StatusOK, object{"_shards": object{"failed": 1}}
		}
	case rest == "_search" && s.search != nil:
		return http.StatusOK, json.RawMessage(s.search(string(body)))
	case rest == "_settings":
		return http.StatusOK, object{name: object{"settings": object{"index": object{"uuid": x.uuid}}}}
	default:
		s.t.Errorf("the fake of Elasticsearch does not know %s %s", r.Method, path)
	}

	return http.StatusOK, object{}
}

// bulk applies actions as Elasticsearch does for external versions, also of the same one. If the alias does not exist,
// x is nil, and each action fails.
func (s *Server) bulk(x *index, body []byte) (int, any) {
	items := []object{}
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

		for name, a := range action {
			status := http.StatusOK
			if x == nil {
				status = http.StatusNotFound
			} else if s.refuse != nil && s.refuse(a.ID) != 0 {
				status = s.refuse(a.ID)
			} else if a.Type != "external_gte" || a.Version < x.versions[a.ID] {
				status = http.StatusConflict
			}

			if name == "index" {
				i++
			}

			item := object{"status": status}
			if status != http.StatusOK {
				item["error"] = object{"type": "no", "reason": "refused by the fake"}
			} else if x.versions[a.ID] = a.Version; name == "index" {
				x.documents[a.ID] = string(lines[i])
			} else {
				delete(x.documents, a.ID)
			}

			items = append(items, object{name: item})
		}
	}

	return http.StatusOK, object{"items": items}
}
