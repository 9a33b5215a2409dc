package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readside/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// States reads the read model of a list; *query.States implements it.
type States interface {
	// Model is the read model to wait for, with or without words to find.
	Model(search bool) readstore.Model
	// Searched tells how far Model(true) is.
	Searched(w *readstore.Waiter) Progress
	// Get finds a stream. If owner is not empty, it finds only that owner's streams.
	Get(ctx context.Context, id event.StreamID, owner string) (readstore.State, error)
	List(ctx context.Context, f readstore.StateFilter) (readstore.Found, error)
	// Sorts returns what List can sort by.
	Sorts() []string
}

// Listed is an aggregate type with a list of its streams.
type Listed struct {
	*listing.Collection
	States States
}

// StateList is a page of streams' states.
type StateList struct {
	Items  []json.RawMessage  `json:"items" nullable:"false"`
	Total  *int               `json:"total,omitempty" doc:"Number of matches on all pages, up to 1000; only on the first page."`
	More   bool               `json:"more,omitempty" doc:"True if there are more than total."`
	Facets map[string][]Facet `json:"facets,omitempty" doc:"The most frequent values of each requested facet; only on the first page."`
	// Highlights are by the stream's ID and the name of the text.
	Highlights map[string]map[string][]string `json:"highlights,omitempty" doc:"By item and field, the passages in which words were found, as HTML: matches are in <em>, everything else is escaped."`
	Cursor     string                         `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// routeLists adds GET /v1/{plural} and /v1/{plural}/{id} of the aggregate types that have a list.
func (a *API) routeLists() {
	for _, l := range a.cfg.Lists {
		path := "/v1/" + l.Type.Plural
		a.routes = append(a.routes,
			route{
				method:   http.MethodGet,
				path:     path,
				query:    l.params(),
				live:     true,
				describe: l.describeList,
				handle:   func(c *call) error { return a.listStates(c, l) },
			},
			route{
				method:   http.MethodGet,
				path:     path + "/{id}",
				live:     true,
				describe: l.describeOne,
				handle:   func(c *call) error { return a.getOne(c, l) },
			})
	}
}

func (a *API) getOne(c *call, l Listed) error {
	owner, err := a.owner(c, l.Type.Plural+".read")
	if err != nil {
		return err
	}

	ctx, cancel, err := a.caughtUp(c, l.States.Model(false))
	if err != nil {
		return err
	}
	defer cancel()
	s, err := l.States.Get(ctx, c.stream, owner)
	if err != nil && owner != "" { // do not reveal that it is someone else's, or parked
		return err
	}
	if err != nil {
		return a.absent(ctx, c, l.Name(), l.Type.Name, err)
	}

	visible, err := a.refold(ctx, l, &s)
	if err != nil {
		return err
	}
	if !visible {
		return event.ErrNotFound
	}

	c.stale(s.Parked)
	c.unstored = l.Type.Tenanted
	return c.writeTagged(versionTag(s.Version), l.item(s))
}

// findStates returns the page of a list that the request's parameters select.
func (a *API) findStates(c *call, l Listed, count bool) (readstore.Found, error) {
	p := c.params
	f := readstore.StateFilter{
		Where:  l.conditions(p),
		Sort:   p.text("sort"),
		Limit:  p.limit(),
		Cursor: p.text("cursor"),
		Count:  count,
	}
	for _, name := range p.manyOf("facets", l.facets()...) {
		f.Facets = append(f.Facets, l.Fields[slices.IndexFunc(l.Fields, func(f listing.Field) bool {
			return f.Name == name
		})])
	}

	var err error
	if f.Words, err = fulltext.Parse(p.text("q")); err != nil {
		return readstore.Found{}, unreadableWords(err)
	}
	if f.Sort == "" && len(f.Words) == 0 {
		f.Sort = "-" + listing.CreatedAt
	}

	if err := p.err(); err != nil {
		return readstore.Found{}, err
	}

	if f.Owner, err = a.owner(c, l.Type.Plural+".read"); err != nil {
		return readstore.Found{}, err
	}

	if f.After, err = a.positions(c.r.Header); err != nil {
		return readstore.Found{}, err
	}

	ctx, cancel, err := a.caughtUp(c, l.States.Model(len(f.Words) > 0))
	if err != nil {
		return readstore.Found{}, err
	}
	defer cancel()
	found, err := l.States.List(ctx, f)
	if err != nil {
		return readstore.Found{}, err
	}

	found.Items, err = a.refoldAll(ctx, l, found.Items)
	return found, err
}

func (a *API) listStates(c *call, l Listed) error {
	rows, err := a.findStates(c, l, true)
	if err != nil {
		return err
	}

	list := StateList{Items: make([]json.RawMessage, 0, len(rows.Items)), Cursor: rows.Cursor}
	if c.params.values.Get("cursor") == "" {
		list.Total = &rows.Total
		list.More = rows.More
		list.Facets = facetsOf(rows.Facets)
	}

	for _, s := range rows.Items {
		list.Items = append(list.Items, l.item(s))
		if len(s.Highlights) > 0 {
			if list.Highlights == nil {
				list.Highlights = map[string]map[string][]string{}
			}

			list.Highlights[s.ID] = s.Highlights
		}

		c.stale(s.Parked)
	}

	return c.writeTagged("", list)
}

// unreadableWords returns a 400 for words that cannot be searched for.
func unreadableWords(err error) *Problem {
	p := unreadable(err)
	p.Errors = []event.FieldError{{Field: "q", Message: p.Detail}}
	return p
}

func facetsOf(found map[string][]readstore.Facet) map[string][]Facet {
	if len(found) == 0 {
		return nil
	}

	out := map[string][]Facet{}
	for name, counts := range found {
		out[name] = make([]Facet, 0, len(counts))
		for _, f := range counts {
			out[name] = append(out[name], Facet{Value: f.Value, Count: f.Count})
		}
	}

	return out
}

// facets returns the fields whose values can be counted: all but times and fractions, which hardly repeat.
func (l Listed) facets() []string {
	var out []string
	for _, f := range l.Fields {
		if f.Kind != listing.Time && f.Kind != listing.Float && f.Kind != listing.Money {
			out = append(out, f.Name)
		}
	}

	return out
}

// item renders a state as everywhere else, with the times of its first and latest event unless it has fields of the
// same names.
func (l Listed) item(s readstore.State) json.RawMessage {
	body := bytes.TrimPrefix(s.JSON, []byte("{"))
	for _, t := range []struct{ name, value string }{
		{listing.UpdatedAt, stamp(s.Updated)},
		{listing.CreatedAt, stamp(s.Created)},
	} {
		if l.Has(t.name) {
			continue
		}

		comma := ","
		if len(body) < 2 {
			comma = ""
		}

		body = append([]byte(`"`+t.name+`":"`+t.value+`"`+comma), body...)
	}

	return withIdentity(event.StreamID(s.ID), s.Version, append([]byte("{"), body...))
}

// conditions reads the parameters that filter the list.
func (l Listed) conditions(p *params) []readstore.Condition {
	var out []readstore.Condition
	for _, f := range l.Fields {
		for _, param := range f.Params() {
			if !p.has(param.Name) {
				continue
			}

			c := readstore.Condition{Field: f, Compare: param.Compare}
			if f.Kind == listing.Time && param.Compare == "<=" {
				c.Compare = "<"
			}

			p.each(param.Name, func(one *params) { c.Values = append(c.Values, one.operand(f, param)) })
			out = append(out, c)
		}
	}

	return out
}

// operand returns what a filter compares its field with.
func (p *params) operand(f listing.Field, param listing.Param) any {
	name := param.Name
	if f.Kind != listing.Text && param.Compare == "=" && strings.Contains(p.values.Get(name), ",") {
		p.fail(name, fmt.Sprintf("it has a comma; for several values, repeat the parameter: %[1]s=…&%[1]s=…", name))
	}

	switch f.Kind {
	case listing.Enum:
		return p.oneOf(name, enumWords(f)...)
	case listing.Bool:
		return p.oneOf(name, "true", "false") == "true"
	case listing.Integer:
		return p.integer(name)
	case listing.Float:
		return p.float(name)
	case listing.Money:
		return p.amount(name)
	case listing.Time:
		from, before := p.span(name)
		if param.Compare == "<=" { // the day, or the microsecond, is included
			return before
		}

		return from
	}

	return p.text(name)
}

func enumWords(f listing.Field) []string {
	var out []string
	for _, v := range enum(f.Schema.Enum()).Enum {
		out = append(out, v.(string))
	}

	return out
}

// integer returns a whole number in the range of any protobuf type.
func (p *params) integer(name string) string {
	s := p.values.Get(name)
	digits := strings.TrimPrefix(s, "-")
	if digits == "" || len(digits) > 20 || strings.Trim(digits, "0123456789") != "" {
		p.fail(name, clip(s)+" is not a whole number")
		return ""
	}

	n, _ := new(big.Int).SetString(s, 10)
	return n.String() // without leading zeros, which JSON does not have
}

// amount returns a decimal number with at most 12 digits before the point and 2 after it, as text.
func (p *params) amount(name string) string {
	return readstore.Money{Cents: p.cents(name)}.Amount()
}

func (p *params) float(name string) float64 {
	s := p.values.Get(name)
	f, err := strconv.ParseFloat(s, 64)
	if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
		p.fail(name, clip(s)+" is not a number")
	}

	return f
}
