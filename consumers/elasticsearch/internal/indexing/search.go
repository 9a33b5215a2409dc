package indexing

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

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// States reads a list, and uses the index for full-text search. It falls back to PostgreSQL if the index is far behind
// or unavailable. It is safe for concurrent use.
type States struct {
	*readstore.States
	activeIndex
	list *listing.List
}

// NewStates returns the States for a list that can be searched.
func NewStates(rows *readstore.States, client *elastic.Client) *States {
	list, db := rows.Source()
	return &States{States: rows, list: list, activeIndex: activeIndex{db: db, index: Index{List: list, Client: client}}}
}

// SearchModel returns the read model that a full-text search must wait for, which is the index.
func (s *States) SearchModel() readstore.Model {
	model := s.Model()
	model.IsIndex = true
	model.Mirrors = model.Name
	model.Name += readmodel.MirrorSuffix
	return model
}

// List returns a page of streams, like the List method of readstore.States.
func (s *States) List(ctx context.Context, filter readstore.StateFilter) (readstore.Found, error) {
	// The index lags behind the rows. If it applied a scope, its totals, facets and cursors could reveal a stream whose
	// relation the caller has left. PostgreSQL has an index for each relation, so it searches only the caller's rows.
	if len(filter.Words) > 0 && s.comparesAsPostgres(filter) && !filter.IsRestricted() {
		if err := s.CheckFields(ctx, filter); err != nil {
			return readstore.Found{}, err
		}

		if found, err := s.search(ctx, filter); !errors.Is(err, errNotIndexed) {
			return found, err
		}
	}

	return s.States.List(ctx, filter)
}

// comparesAsPostgres reports whether the index selects, sorts and counts the rows of a filter as PostgreSQL does. The
// index cannot ignore case, has neither order of texts, and has no decimals, no dates and no integers above 2^63.
func (s *States) comparesAsPostgres(filter readstore.StateFilter) bool {
	differs := func(field listing.Field, isOrdered bool) bool {
		kind := field.Schema.Kind()
		isUnsigned := kind == protoreflect.Uint64Kind || kind == protoreflect.Fixed64Kind
		isMessage := field.Kind == listing.Decimal || field.Kind == listing.Date
		return isUnsigned || isMessage || (isOrdered && field.Kind == listing.Text)
	}
	conditionDiffers := func(c readstore.Condition) bool {
		return c.Field.IgnoreCase || differs(c.Field, c.Compare != "=")
	}
	orderDiffers := func(f listing.Field) bool {
		return f.Name == strings.TrimPrefix(filter.Sort, "-") && differs(f, true)
	}
	facetDiffers := func(f listing.Field) bool { return differs(f, false) }
	return !slices.ContainsFunc(filter.Where, conditionDiffers) && !slices.ContainsFunc(s.list.Fields, orderDiffers) &&
		!slices.ContainsFunc(filter.Facets, facetDiffers)
}

// object is a JSON object in a request.
type object = map[string]any

// searchResponse is Elasticsearch's response to a search.
type searchResponse struct {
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

// errNotIndexed means that the search must fall back to PostgreSQL.
var errNotIndexed = errors.New("the index cannot be used")

// indexTimeout limits the wait for the index before a search falls back to PostgreSQL.
const indexTimeout = 3 * time.Second

// search finds streams in the index, and reads their rows. The index matches the same streams as PostgreSQL, but in a
// different order, so all pages must come from the same store as the first page. The error is errNotIndexed if
// PostgreSQL must serve the page.
func (s *States) search(ctx context.Context, filter readstore.StateFilter) (readstore.Found, error) {
	tenant, err := s.list.Type.Tenant(ctx)
	if err != nil {
		return readstore.Found{}, err
	}

	key, fromIndex, err := s.ParseIndexCursor(tenant, filter)
	if err != nil {
		return readstore.Found{}, err
	}

	var after []json.RawMessage
	if filter.Cursor != "" && (!fromIndex || json.Unmarshal([]byte(key), &after) != nil) {
		return readstore.Found{}, errNotIndexed
	}

	searchCtx, cancel := ctx, func() {}
	if filter.Cursor == "" { // leave time for the fallback to PostgreSQL
		searchCtx, cancel = context.WithTimeout(ctx, indexTimeout)
	}
	defer cancel()
	response, err := s.sendSearch(searchCtx, filter, s.searchRequest(tenant, filter, after))
	canFallBack := filter.Cursor == "" && ctx.Err() == nil
	hasServerFailed := errors.Is(err, event.ErrUnavailable) || errors.As(err, new(*readoptions.Failure))
	if canFallBack && (hasServerFailed || searchCtx.Err() != nil) {
		return readstore.Found{}, errNotIndexed
	}
	if err != nil {
		return readstore.Found{}, fmt.Errorf("search %s: %w", s.list.Type.Plural, s.index.explainUnusable(ctx, err))
	}

	result := readstore.Found{
		Total:  min(response.Hits.Total.Value, readstore.MaxTotal),
		More:   response.Hits.Total.Value > readstore.MaxTotal,
		Facets: s.facets(filter, response),
	}
	hits := make([]readstore.Hit, len(response.Hits.Hits))
	for i, hit := range response.Hits.Hits {
		key, err := json.Marshal(hit.Sort)
		if err != nil {
			return readstore.Found{}, err
		}

		hits[i] = readstore.Hit{ID: string(event.StreamKey(hit.ID).In("").Stream), Key: string(key)}
	}

	var isOutdated bool
	result.Page, isOutdated, err = s.Rows(ctx, tenant, filter, hits)
	if err == nil && isOutdated && canFallBack { // The total and the facets would not match the page.
		return readstore.Found{}, errNotIndexed
	}
	if err != nil {
		return readstore.Found{}, err
	}

	return result, s.checkComplete(ctx, tenant, filter, after, &result)
}

// maxEarlierHits is the most that Elasticsearch returns for one request.
const maxEarlierHits = 10_000

// checkComplete sets Found.Incomplete. after is the sort key of the previous page's last hit, or nil.
func (s *States) checkComplete(
	ctx context.Context, tenant string, filter readstore.StateFilter, after []json.RawMessage, page *readstore.Found,
) (err error) {
	if page.Incomplete, err = s.MayMissPhrases(ctx, tenant, filter); err != nil {
		return err
	}

	var earlier []string
	if after != nil && filter.Sort == "" {
		request := s.searchRequest(tenant, filter, after)
		request["sort"] = byScore("asc")
		request["size"] = maxEarlierHits
		response, err := s.sendSearch(ctx, filter, request)
		if err != nil {
			return fmt.Errorf("search %s: %w", s.list.Type.Plural, s.index.explainUnusable(ctx, err))
		}

		page.Incomplete = page.Incomplete || len(response.Hits.Hits) == maxEarlierHits
		for _, hit := range response.Hits.Hits {
			earlier = append(earlier, string(event.StreamKey(hit.ID).In("").Stream))
		}
	}

	page.CheckEarlier(filter, earlier)
	return nil
}

// byScore returns the order of a search by relevance, or its reverse.
func byScore(direction string) []object {
	return []object{{"_score": object{"order": direction}}, {elastic.ID: object{"order": direction}}}
}

// sendSearch sends the search to the index of the active version.
func (s *States) sendSearch(
	ctx context.Context,
	filter readstore.StateFilter,
	request object,
) (response searchResponse, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return response, err
	}

	active, err := s.find(ctx)
	if err != nil {
		return response, err
	}

	// The caller has waited for the positions, but not necessarily in this index. It may have waited for the list,
	// because the index was not usable, or for the index of an earlier version.
	if !readstore.Covers(s.refresher.visiblePositions(active.name), s.SearchModel(), filter.After) {
		return response, errBehind
	}

	if err := s.refreshAfterSwitch(ctx, active); err != nil {
		return response, err
	}

	queryHash := fnv.New32a() // so that all pages of a search use the same replicas
	_, _ = queryHash.Write([]byte(listing.Query(filter.Words)))
	preference := "q" + strconv.FormatUint(uint64(queryHash.Sum32()), 36)
	err = s.index.Client.Search(ctx, active.name, preference, body, &response)
	switch {
	case errors.Is(err, event.ErrUnavailable):
		return response, elastic.Explain(err)
	case elastic.IsStatus(err, http.StatusBadRequest) && filter.Cursor != "":
		return response, fmt.Errorf("%w: %w", readstore.ErrBadCursor, err)
	case err == nil && (response.TimedOut || response.Shards.Failed > 0):
		err = fmt.Errorf("%w: %d shards of the index do not respond", event.ErrUnavailable, response.Shards.Failed)
	}

	return response, elastic.Explain(err)
}

// searchRequest returns the body of the search request for a filter. previousKey is the sort key of the previous hit,
// or nil for the first page.
func (s *States) searchRequest(
	tenant string,
	filter readstore.StateFilter,
	previousKey []json.RawMessage,
) object {
	filters := []object{}
	if tenant != "" {
		filters = append(filters, object{"term": object{elastic.Tenant: tenant}})
	}

	for _, condition := range filter.Where {
		filters = append(filters, conditionFilter(condition))
	}

	musts := []object{}
	for _, word := range filter.Words {
		if len(word.Terms) == 0 {
			musts = append(musts, object{"match_none": object{}})
		}

		musts = append(musts, wordQueries(word)...)
	}

	body := object{
		"query":            object{"bool": object{"filter": filters, "must": musts}},
		"size":             filter.Limit + 1,
		"track_total_hits": readstore.MaxTotal + 1,
		"_source":          false,
	}
	sortOrder := byScore("desc")
	if filter.Sort != "" {
		name, desc := strings.CutPrefix(filter.Sort, "-")
		direction := object{"order": "asc"}
		if desc {
			direction = object{"order": "desc"}
		}

		sortOrder = []object{{s.sortField(name): direction}, {elastic.ID: direction}}
	}

	body["sort"] = sortOrder
	if previousKey != nil {
		body["search_after"] = previousKey
	}

	if len(filter.Facets) > 0 && previousKey == nil {
		counts := object{}
		for _, field := range filter.Facets {
			// With shard_size, each shard counts more values than are returned. The sums over the shards are then
			// exact, except for the rarest values.
			terms := object{
				"field":      elastic.Field(field),
				"size":       readstore.MaxFacet,
				"shard_size": 100 * readstore.MaxFacet,
				"order":      []object{{"_count": "desc"}, {"_key": "asc"}},
			}
			if field.Kind == listing.Text {
				terms["include"] = fmt.Sprintf(".{1,%d}", listing.PrefixLength)
			}

			counts[field.Column] = object{"terms": terms}
		}

		body["aggs"] = counts
	}

	return body
}

// sortField returns the name of the document field for a sort order.
func (s *States) sortField(name string) string {
	for _, f := range s.list.Fields {
		if f.Name == name {
			return elastic.Field(f)
		}
	}

	switch name {
	case "id":
		return elastic.ID
	case listing.CreatedAt:
		return elastic.Created
	case listing.UpdatedAt:
		return elastic.Updated
	}

	return ""
}

// weights are the scores of a match in a text of each rank, as in PostgreSQL's ts_rank.
var weights = [listing.Ranks]float64{10, 4, 2, 1}

// wordQueries returns the queries that must all match for a word to be found in any text. All matches within a rank
// have the same score. If rare words scored higher, the order would change between two pages, and would reveal the
// content of other tenants' rows.
func wordQueries(word fulltext.Word) (queries []object) {
	addQuery := func(inField func(field string) object) {
		var alternatives []object
		for rank, weight := range weights {
			alternatives = append(alternatives, object{
				"constant_score": object{"filter": inField(elastic.Texts(rank)), "boost": weight},
			})
		}

		queries = append(queries, object{"dis_max": object{"queries": alternatives}})
	}
	if !word.Prefix {
		addQuery(func(field string) object { return phraseQuery(field, word) })
		return queries
	}

	for i, term := range word.Terms {
		kind := "term"
		if i == len(word.Terms)-1 {
			kind = "prefix"
		}

		addQuery(func(field string) object { return object{kind: object{field: object{"value": term}}} })
	}

	return queries
}

// phraseQuery matches a phrase in a field. The index has each text as it is written, and as stems. The phrase "écume de
// l'eau" occurs in "l'écume de l'eau" in neither form, so a text also matches if it has the phrase's stems and terms.
func phraseQuery(field string, word fulltext.Word) object {
	phrase := func(terms []string) object {
		return object{"match_phrase": object{field: object{"query": strings.Join(terms, " ")}}}
	}
	if word.Stems == nil {
		return phrase(word.Terms)
	}

	allTerms := object{"match": object{field: object{"query": strings.Join(word.Terms, " "), "operator": "and"}}}
	byStems := object{"bool": object{"filter": []object{phrase(word.Stems), allTerms}}}
	return object{"bool": object{"should": []object{phrase(word.Terms), byStems}}}
}

// facets converts the aggregations of a response to facets. Only the first page has facets.
func (s *States) facets(filter readstore.StateFilter, response searchResponse) map[string][]readstore.Facet {
	if len(filter.Facets) == 0 || filter.Cursor != "" {
		return nil
	}

	facets := map[string][]readstore.Facet{}
	for _, field := range filter.Facets {
		facets[field.Name] = []readstore.Facet{}
		for _, bucket := range response.Aggregations[field.Column].Buckets {
			var text string
			if json.Unmarshal(bucket.Key, &text) != nil { // a number or a bool
				text = cmp.Or(bucket.Text, string(bucket.Key))
			}
			if field.Kind == listing.Enum {
				text = field.Word(text)
			}
			if text != "" {
				facets[field.Name] = append(facets[field.Name], readstore.Facet{Value: text, Count: bucket.Count})
			}
		}

		if field.Kind == listing.Enum { // break ties by word, as in PostgreSQL
			slices.SortFunc(facets[field.Name], func(a, b readstore.Facet) int {
				return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Value, b.Value))
			})
		}
	}

	return facets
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
	case listing.Float: // NaN meets no condition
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
