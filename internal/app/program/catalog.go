package program

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/internal/app/preparer"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/http/routeapi"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/inmemory"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Catalog contains the definitions of an application: the built-in ones and the added entries. It is immutable.
type Catalog struct {
	// Types are all aggregate types. Closed are the aggregate types that the HTTP API does not serve.
	Types, Closed []*aggregates.Type
	// BuiltIn contains the names of the aggregate types that features have added.
	BuiltIn []string
	// Tenants reports whether the application has tenants.
	Tenants bool
	// Logs contains one entry for each set of topics: each boundary, and each aggregate type that is in no boundary
	// (see aggregates.Logs).
	Logs   []*aggregates.Type
	Lists  []*listing.List
	Tables []*listing.Table
	// Projections are the PostgreSQL projections other than Lists, including those of Tables.
	Projections []readmodel.Projection
	// Indexes are the custom search indexes.
	Indexes []readmodel.Projection
	// Reactors also contains the outbound topics.
	Reactors    []consumerserver.Reactor
	Subscribers []consumerserver.Subscriber
	Deadlines   []consumerserver.Deadline
	Queries     []queryserver.Query
	Composites  []compose.Route
	Routes      []routeapi.Route
	Workers     []Worker
	Imports     []imports.Spec
	Prepares    []preparer.Func
	// Removed contains the names of parts that earlier releases had.
	Removed []string
	// Policies are the texts of Cedar policies.
	Policies []string
	// Comments are the comments of schemas, by the full names of messages, fields and enums.
	Comments map[string]string
}

// Models returns the read models in PostgreSQL, including those of lists, with the aggregate types that they read.
func (c *Catalog) Models() []readstore.Model { return c.modelsOf(c.ReadModels()) }

// IndexModels is like Models, but returns the custom search indexes.
func (c *Catalog) IndexModels() []readstore.Model { return c.modelsOf(c.Indexes) }

func (c *Catalog) modelsOf(projections []readmodel.Projection) []readstore.Model {
	var out []readstore.Model
	for _, p := range projections {
		out = append(out, c.modelOf(p))
	}

	return out
}

func (c *Catalog) modelOf(p readmodel.Projection) readstore.Model {
	m := readstore.Model{Name: p.Model.Name(), Tenanted: aggregates.HasTenants(c.Logs, p.Aggregates)}
	_, m.IsIndex = p.Model.(readmodel.SearchIndex)
	for _, name := range p.Aggregates {
		m.Aggregates = append(m.Aggregates, aggregates.LogOf(c.Logs, name).Name)
	}

	return m
}

// Layouts returns how the streams are laid out in each log, for the topology.
func (c *Catalog) Layouts() map[string]topology.Layout {
	out := map[string]topology.Layout{}
	for _, log := range c.Logs {
		out[log.Name] = topology.Layout{Tenants: log.Tenanted, Keyed: log.Keyed, Members: aggregates.Names(log.Members)}
	}

	return out
}

// PersonalLogs returns the names of the logs that have personal fields.
func (c *Catalog) PersonalLogs() (names []string) {
	for _, log := range c.Logs {
		if log.Personal {
			names = append(names, log.Name)
		}
	}

	return names
}

// ReadModels returns the projections of all read models, including those of lists.
func (c *Catalog) ReadModels() []readmodel.Projection {
	var out []readmodel.Projection
	for _, l := range c.Lists {
		out = append(out, consumerserver.ListProjection(l))
	}

	return append(out, c.Projections...)
}

// Open returns the aggregate types that the HTTP API serves: all Types that are not Closed.
func (c *Catalog) Open() []*aggregates.Type {
	return slices.DeleteFunc(slices.Clone(c.Types), func(t *aggregates.Type) bool {
		return slices.Contains(c.Closed, t)
	})
}

// InMemory returns the aggregates, the reactors and the deadlines, for a runtime in memory.
func (c *Catalog) InMemory() inmemory.Config {
	cfg := inmemory.Config{Logs: c.Logs}
	for _, r := range c.Reactors {
		if r.Outbound == nil {
			cfg.Reactors = append(cfg.Reactors, r.InMemory())
		}
	}

	for _, d := range c.Deadlines {
		cfg.Deadlines = append(cfg.Deadlines, d.Deadline)
	}

	return cfg
}

// Names returns the names of the logs, which are the argument for topology.New.
func (c *Catalog) Names() []string { return aggregates.Names(c.Logs) }

// CheckRules compiles the validation rules of all commands. A rule that does not compile would reject every command of
// its type. New does not call CheckRules, because the compilation takes time, and only a process that runs roles needs
// it. Errors wrap event.ErrConfig.
func (c *Catalog) CheckRules() error {
	for _, t := range c.Types {
		for _, command := range t.Commands {
			if err := codec.CheckRules(t.Messages[command.Type].New().Interface()); err != nil {
				return configErrorf("aggregate %q: %v", t.Name, err)
			}
		}
	}

	return nil
}

// TypeNames returns the names of the aggregate types.
func (c *Catalog) TypeNames() []string { return aggregates.Names(c.Types) }

// ByName returns the logs by their names.
func (c *Catalog) ByName() map[string]*aggregates.Type { return aggregates.ByName(c.Logs) }

// Lookup returns the aggregate type with that name, singular or plural.
func (c *Catalog) Lookup(name string) (*aggregates.Type, bool) {
	for _, t := range c.Types {
		if t.Name == name || t.Plural == name {
			return t, true
		}
	}

	return nil, false
}

// Builtins describes the parts that cqrsflow contains without any additions.
type Builtins struct {
	Types, Closed []*aggregates.Type
	Projections   []readmodel.Projection
	// Entries are those of Feature.Entries.
	Entries []Entry
	// ReservedNames are further names of consumer groups, which added parts must not use.
	ReservedNames []string
	// Paths are the paths of the built-in HTTP API, which added parts must not use.
	Paths []string
}

// NewCatalog combines the built-in parts with the added parts, whose order does not matter. Errors wrap
// event.ErrConfig, and explain which part is wrong and how to correct it.
func NewCatalog(builtins Builtins, entries ...Entry) (*Catalog, error) {
	// The schemas come first, because generated code that is out of date can be the cause of any other error.
	comments, err := commentsOf(entries)
	if err != nil {
		return nil, err
	}

	types := slices.Clone(builtins.Types)
	entries = slices.Concat(builtins.Entries, entries)
	hasTenants := slices.ContainsFunc(entries, func(entry Entry) bool { return entry.Tenants })
	for i, entry := range entries {
		if entry.Err != nil {
			return nil, entry.Err
		}
		if entry.Type == nil {
			continue
		}

		if err := checkNamesUnused(types, entry.Type); err != nil {
			return nil, err
		}

		if anyPathStartsWith(builtins.Paths, entry.Type.Plural) {
			return nil, configErrorf("the aggregate type %s needs another plural than %q: cqrsflow already uses /v1/%s",
				entry.Type.Name, entry.Type.Plural, entry.Type.Plural)
		}

		if err := checkFields(entry.Type.Viewed().ProtoReflect().Descriptor()); err != nil {
			return nil, err
		}

		if hasTenants && !entry.Type.Shared { // copy the type, because another application may use it, too
			entries[i].Type = new(*entry.Type)
			entries[i].Type.Tenanted = true
		}

		types = append(types, entries[i].Type)
	}

	set, err := resolve(builtins, types, entries)
	if err != nil {
		return nil, err
	}

	for _, entry := range builtins.Entries {
		if entry.Type != nil {
			set.BuiltIn = append(set.BuiltIn, entry.Type.Name)
		}
	}

	set.Comments = comments
	set.Tenants = hasTenants
	return &set, nil
}

// checkFields returns an error if the view of a state has a field "id" or "version". Responses use these names for the
// ID and the version of the stream.
func checkFields(view protoreflect.MessageDescriptor) error {
	for _, name := range []string{"id", "version"} {
		if view.Fields().ByJSONName(name) != nil {
			return configErrorf("%s has a field %q, but responses use this name for the stream's %s: give the field "+
				"another JSON name, such as [json_name = \"own%s\"], or leave it out with decider.View",
				view.FullName(), name, name, strings.ToUpper(name[:1])+name[1:])
		}
	}

	return nil
}

// checkNamesUnused returns an error if one of the type's names is taken.
func checkNamesUnused(types []*aggregates.Type, added *aggregates.Type) error {
	for _, other := range types {
		for _, name := range []string{added.Name, added.Plural} {
			if name == other.Name || name == other.Plural {
				return configErrorf(
					"the aggregate types %s (%s) and %s (%s) cannot both be called %q: rename the one that you add",
					other.Name, other.Plural, added.Name, added.Plural, name)
			}
		}
	}

	return nil
}
