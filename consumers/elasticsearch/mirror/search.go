package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/readside/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// States is a list whose words the index finds, unless it is far behind or does not answer. It is safe for concurrent
// use.
type States struct {
	*readstore.States
	of    *listing.List
	pool  pgschema.DB
	index *elastic.Client
	fresh refresher
}

// NewStates returns the States for a list that can be searched.
func NewStates(rows *readstore.States, index *elastic.Client) *States {
	s := &States{States: rows, index: index}
	s.of, s.pool = rows.Source()
	return s
}

// Model returns the read model to wait for: that of the rows or, to search them, that of the index.
func (s *States) Model(search bool) readstore.Model {
	m := s.States.Model(false)
	if search {
		m.Name, m.Mirrors = m.Name+pgmodel.MirrorSuffix, m.Name
	}

	return m
}

// List is that of readstore.States.
func (s *States) List(ctx context.Context, f readstore.StateFilter) (readstore.Found, error) {
	// The index has the values as they were written, so only PostgreSQL can ignore their case.
	caseless := slices.ContainsFunc(f.Where, func(c readstore.Condition) bool { return c.Field.IgnoreCase })
	if len(f.Words) > 0 && !caseless {
		if err := s.CheckFields(ctx, f); err != nil {
			return readstore.Found{}, err
		}

		if out, err := s.search(ctx, f); !errors.Is(err, errNotIndexed) {
			return out, err
		}
	}

	return s.States.List(ctx, f)
}

type object = map[string]any

// answer is Elasticsearch's answer to a search.
type answer struct {
	TimedOut bool `json:"timed_out"`
	Shards   struct {
		Failed int `json:"failed"`
	} `json:"_shards"`
	Hits struct {
		Total struct{ Value int }
		Hits  []struct {
			ID   string `json:"_id"`
			Sort []json.RawMessage
		}
	}
	Aggregations map[string]struct {
		Buckets []struct {
			Key   json.RawMessage
			Text  string `json:"key_as_string"`
			Count int64  `json:"doc_count"`
		}
	}
}

// errNotIndexed means that PostgreSQL must find the words.
var errNotIndexed = errors.New("the index cannot be used")

// patience is how long an index may take to answer before PostgreSQL is asked.
const patience = 3 * time.Second

// search finds streams by words in the index, and reads their rows. The same streams match as in PostgreSQL, but in
// another order, so the following pages come from where the first one came from. The error is errNotIndexed if that is
// PostgreSQL, or must be.
func (s *States) search(ctx context.Context, f readstore.StateFilter) (readstore.Found, error) {
	tenant, err := s.of.Type.Tenant(ctx)
	if err != nil {
		return readstore.Found{}, err
	}

	key, ours, err := s.ParseIndexCursor(tenant, f)
	if err != nil {
		return readstore.Found{}, err
	}

	var after []json.RawMessage
	if f.Cursor != "" && (!ours || json.Unmarshal([]byte(key), &after) != nil) {
		return readstore.Found{}, errNotIndexed
	}

	body, err := s.request(tenant, f, after)
	if err != nil {
		return readstore.Found{}, err
	}

	asking, stop := ctx, func() {}
	if f.Cursor == "" { // then PostgreSQL still has the time to answer
		asking, stop = context.WithTimeout(ctx, patience)
	}
	defer stop()
	a, err := s.ask(asking, f, body)
	if f.Cursor == "" && ctx.Err() == nil && (errors.Is(err, event.ErrUnavailable) || asking.Err() != nil) {
		return readstore.Found{}, errNotIndexed
	}
	if err != nil {
		return readstore.Found{}, fmt.Errorf("search %s: %w", s.of.Type.Plural, err)
	}

	out := readstore.Found{
		Total:  min(a.Hits.Total.Value, readstore.MaxTotal),
		More:   a.Hits.Total.Value > readstore.MaxTotal,
		Facets: s.facets(f, a),
	}
	hits := make([]readstore.Hit, len(a.Hits.Hits))
	for i, h := range a.Hits.Hits {
		key, err := json.Marshal(h.Sort)
		if err != nil {
			return readstore.Found{}, err
		}

		hits[i] = readstore.Hit{ID: string(event.StreamKey(h.ID).In("").Stream), Key: string(key)}
	}

	out.Page, err = s.Rows(ctx, tenant, f, hits)
	return out, err
}

// ask sends the search to the index of the active version.
func (s *States) ask(ctx context.Context, f readstore.StateFilter, body []byte) (a answer, err error) {
	now, err := s.current(ctx)
	if err != nil {
		return a, err
	}

	// The caller may have waited for the rows, because the index could not be used, or for the index of an earlier
	// version.
	if !readstore.Covers(s.fresh.shown(now.name), s.Model(true), f.After) {
		return a, fmt.Errorf("%w: the search index is behind", event.ErrUnavailable)
	}

	same := fnv.New32a() // all pages of a search ask the same replicas
	_, _ = same.Write([]byte(listing.Query(f.Words)))
	err = s.index.Search(ctx, now.name, "q"+strconv.FormatUint(uint64(same.Sum32()), 36), body, &a)
	switch {
	case elastic.IsStatus(err, http.StatusNotFound):
		return a, fmt.Errorf("%w: the search index is being built: %w", event.ErrUnavailable, err)
	case elastic.IsStatus(err, http.StatusBadRequest) && f.Cursor != "":
		return a, fmt.Errorf("%w: %w", readstore.ErrBadCursor, err)
	case err == nil && (a.TimedOut || a.Shards.Failed > 0):
		return a, fmt.Errorf("%w: %d shards of the index do not answer", event.ErrUnavailable, a.Shards.Failed)
	}

	return a, err
}

// request translates a filter.
func (s *States) request(tenant string, f readstore.StateFilter, after []json.RawMessage) ([]byte, error) {
	filters := []object{}
	if tenant != "" {
		filters = append(filters, object{"term": object{elastic.Tenant: tenant}})
	}
	if f.Owner != "" {
		filters = append(filters, object{"term": object{elastic.Owner: f.Owner}})
	}

	for _, condition := range f.Where {
		filters = append(filters, conditionFilter(condition))
	}

	musts := []object{}
	for _, w := range f.Words {
		if len(w.Terms) == 0 {
			musts = append(musts, object{"match_none": object{}})
		}

		musts = append(musts, found(w)...)
	}

	r := object{
		"query":            object{"bool": object{"filter": filters, "must": musts}},
		"size":             f.Limit + 1,
		"track_total_hits": readstore.MaxTotal + 1,
		"_source":          false,
	}
	by := []object{{"_score": object{"order": "desc"}}, {elastic.ID: object{"order": "desc"}}}
	if f.Sort != "" {
		name, desc := strings.CutPrefix(f.Sort, "-")
		dir := object{"order": map[bool]string{true: "desc", false: "asc"}[desc]}
		by = []object{{s.sorted(name): dir}, {elastic.ID: dir}}
	}

	r["sort"] = by
	if after != nil {
		r["search_after"] = after
	}

	if len(f.Facets) > 0 && after == nil {
		counts := object{}
		for _, field := range f.Facets {
			// Each shard counts more values than are needed, so that the sums are right for all but the rarest.
			terms := object{
				"field":      elastic.Field(field),
				"size":       readstore.MaxFacet,
				"shard_size": 100 * readstore.MaxFacet,
				"order":      []object{{"_count": "desc"}, {"_key": "asc"}},
			}
			if field.Kind == listing.Text {
				terms["include"] = ".{1," + listing.PrefixLength + "}"
			}

			counts[field.Column] = object{"terms": terms}
		}

		r["aggs"] = counts
	}

	return json.Marshal(r)
}

// sorted returns the name in documents of what rows are sorted by.
func (s *States) sorted(name string) string {
	for _, f := range s.of.Fields {
		if f.Name == name {
			return elastic.Field(f)
		}
	}

	return map[string]string{
		"id":              elastic.ID,
		listing.CreatedAt: elastic.Created,
		listing.UpdatedAt: elastic.Updated,
	}[name]
}

// weights are how much a word counts in a text of each rank, as in PostgreSQL's ts_rank.
var weights = [listing.Ranks]float64{10, 4, 2, 1}

// found returns queries that must all match for a word to be found, in any text. Within a rank, all texts count the
// same. If rare words counted more, the order would change between two pages, and reveal to callers who may see only
// some rows what the others contain.
func found(w fulltext.Word) (all []object) {
	anywhere := func(q func(field string) object) {
		var places []object
		for rank, weight := range weights {
			places = append(places, object{"constant_score": object{"filter": q(elastic.Texts(rank)), "boost": weight}})
		}

		all = append(all, object{"dis_max": object{"queries": places}})
	}
	if !w.Prefix {
		anywhere(func(field string) object {
			return object{"match_phrase": object{field: object{"query": strings.Join(w.Terms, " ")}}}
		})
		return all
	}

	for i, term := range w.Terms {
		kind := "term"
		if i == len(w.Terms)-1 {
			kind = "prefix"
		}

		anywhere(func(field string) object { return object{kind: object{field: object{"value": term}}} })
	}

	return all
}

func (s *States) facets(f readstore.StateFilter, a answer) map[string][]readstore.Facet {
	if len(f.Facets) == 0 || f.Cursor != "" {
		return nil
	}

	out := map[string][]readstore.Facet{}
	for _, field := range f.Facets {
		out[field.Name] = []readstore.Facet{}
		for _, b := range a.Aggregations[field.Column].Buckets {
			var text string
			if json.Unmarshal(b.Key, &text) != nil { // a number or a bool
				text = cmp.Or(b.Text, string(b.Key))
			}
			if field.Kind == listing.Enum {
				text = field.Word(text)
			}
			if text != "" {
				out[field.Name] = append(out[field.Name], readstore.Facet{Value: text, Count: b.Count})
			}
		}

		if field.Kind == listing.Enum { // equal counts in the order of the words, as in PostgreSQL
			slices.SortFunc(out[field.Name], func(a, b readstore.Facet) int {
				return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Value, b.Value))
			})
		}
	}

	return out
}

// conditionFilter translates a condition to a query that selects the same documents as the condition does in SQL.
func conditionFilter(condition readstore.Condition) object {
	field := elastic.Field(condition.Field)
	values := make([]json.RawMessage, len(condition.Values))
	for i, value := range condition.Values {
		values[i] = elastic.Value(condition.Field, value)
	}

	var clauses []object
	switch condition.Field.Kind {
	case listing.Time: // unset times sort before all others
		clauses = append(clauses, object{"range": object{field: object{"gt": ""}}})
	case listing.Float:
		clauses = append(clauses, object{"range": object{field: object{"lt": elastic.NaN}}})
	}

	switch {
	case condition.All:
		for _, value := range values {
			clauses = append(clauses, object{"term": object{field: value}})
		}
	case condition.Compare == "=":
		clauses = append(clauses, object{"terms": object{field: values}})
	default:
		clauses = append(clauses, object{"range": object{field: object{rangeOperators[condition.Compare]: values[0]}}})
	}

	matches := object{"bool": object{"filter": clauses}}
	if condition.Negated {
		return object{"bool": object{"must_not": matches}}
	}

	return matches
}

// rangeOperators maps the comparisons of conditions to the parameters of a range query.
var rangeOperators = map[string]string{">=": "gte", "<=": "lte", "<": "lt"}
