package program

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/app/preparer"
	"github.com/cqrsflow/cqrsflow/internal/engine/deadline"
	"github.com/cqrsflow/cqrsflow/internal/engine/lists"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/engine/reactors"
	"github.com/cqrsflow/cqrsflow/internal/http/api/routeapi"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Set is a complete application: the built-in parts and the added parts. It is immutable.
type Set struct {
	// Types are all aggregate types. Closed are the aggregate types that the HTTP API does not serve.
	Types, Closed []*aggregates.Type
	// BuiltIn contains the names of the aggregate types that features have added.
	BuiltIn []string
	// Tenants reports whether the application has tenants.
	Tenants bool
	// Logs contains one entry for each set of topics: each boundary, and each aggregate type that is in no boundary
	// (see aggregates.Logs).
	Logs  []*aggregates.Type
	Lists []*listing.List
	// Projections are the PostgreSQL projections other than Lists.
	Projections []pgmodel.Projection
	// Indexes are the custom search indexes.
	Indexes []pgmodel.Projection
	// Reactors also contains the outbound topics.
	Reactors    []Reactor
	Subscribers []Subscriber
	Deadlines   []deadline.Deadline
	Queries     []queryserver.Query
	Composites  []compose.Route
	Routes      []routeapi.Route
	Workers     []Worker
	Imports     []Import
	Prepares    []preparer.Func
	// Removed contains the names of parts that earlier releases had.
	Removed []string
	// Policies are the texts of Cedar policies.
	Policies []string
	// Comments are the comments of schemas, by the full names of messages, fields and enums.
	Comments map[string]string
}

// Reactor is a reactor, together with the event types that it reads and the aggregate types that receive its commands.
type Reactor struct {
	reactor.Spec
	// Wants contains the event types that the reactor reads, by the name of their log.
	Wants map[string][]string
	// Filter, if set, selects among the events of these types.
	Filter func(*event.Envelope) bool
	// Targets contains the aggregate type that handles each of the reactor's commands, by command type.
	Targets map[string]*aggregates.Type
	// Outbound is set if the reactor publishes to an outbound topic. It then has neither Targets nor handlers in On.
	Outbound *reactors.Outbound
}

// Subscriber is a subscriber with the projection that delivers its events.
type Subscriber struct {
	subscriber.Spec
	Projection pgmodel.Projection
}

// Models returns the read models in PostgreSQL, including those of lists, with the aggregate types that they read.
func (s *Set) Models() []readstore.Model { return s.modelsOf(s.ReadModels()) }

// IndexModels is like Models, but returns the custom search indexes.
func (s *Set) IndexModels() []readstore.Model { return s.modelsOf(s.Indexes) }

func (s *Set) modelsOf(projections []pgmodel.Projection) []readstore.Model {
	var out []readstore.Model
	for _, p := range projections {
		m := readstore.Model{Name: p.Model.Name(), Tenanted: s.hasTenants(p.Aggregates)}
		_, m.IsIndex = p.Model.(pgmodel.Mirror)

		for _, name := range p.Aggregates {
			m.Aggregates = append(m.Aggregates, aggregates.LogOf(s.Logs, name).Name)
		}

		out = append(out, m)
	}

	return out
}

// hasTenants reports whether any of these aggregate types or boundaries has tenants. An empty list means all logs.
func (s *Set) hasTenants(names []string) bool {
	return slices.ContainsFunc(s.Logs, func(log *aggregates.Type) bool {
		isThisLog := func(name string) bool { return aggregates.LogOf(s.Logs, name) == log }
		return log.Tenanted && (len(names) == 0 || slices.ContainsFunc(names, isThisLog))
	})
}

// Layouts returns how the streams are laid out in each log, for the topology.
func (s *Set) Layouts() map[string]topology.Layout {
	out := map[string]topology.Layout{}
	for _, log := range s.Logs {
		out[log.Name] = topology.Layout{Tenants: log.Tenanted, Keyed: log.Keyed, Members: namesOf(log.Members)}
	}

	return out
}

// PersonalLogs returns the names of the logs that have personal fields.
func (s *Set) PersonalLogs() (names []string) {
	for _, log := range s.Logs {
		if log.Personal {
			names = append(names, log.Name)
		}
	}

	return names
}

// ReadModels returns the projections of all read models, including those of lists.
func (s *Set) ReadModels() []pgmodel.Projection {
	var out []pgmodel.Projection
	for _, l := range s.Lists {
		out = append(out, lists.Projection(l))
	}

	return append(out, s.Projections...)
}

// Paths returns the paths of the program's lists and queries.
func (s *Set) Paths() []string {
	var out []string
	for _, l := range s.Lists {
		out = append(out, "/v1/"+l.Type.Plural, "/v1/"+l.Type.Plural+"/{id}")
	}

	for _, q := range s.Queries {
		out = append(out, q.Path)
	}

	return out
}

// Open returns the aggregate types that the HTTP API serves: all Types that are not Closed.
func (s *Set) Open() []*aggregates.Type {
	return slices.DeleteFunc(slices.Clone(s.Types), func(t *aggregates.Type) bool {
		return slices.Contains(s.Closed, t)
	})
}

// Names returns the names of the logs, which are the argument for topology.New.
func (s *Set) Names() []string { return namesOf(s.Logs) }

// CheckRules compiles the validation rules of all commands. A rule that does not compile would reject every command of
// its type. New does not call CheckRules, because the compilation takes time, and only a process that runs roles needs
// it. Errors wrap event.ErrConfig.
func (s *Set) CheckRules() error {
	for _, t := range s.Types {
		for _, c := range t.Commands {
			if err := codec.CheckRules(t.Messages[c.Type].New().Interface()); err != nil {
				return configErrorf("aggregate %q: %v", t.Name, err)
			}
		}
	}

	return nil
}

// TypeNames returns the names of the aggregate types.
func (s *Set) TypeNames() []string { return namesOf(s.Types) }

func namesOf(types []*aggregates.Type) (names []string) {
	for _, t := range types {
		names = append(names, t.Name)
	}

	return names
}

// ByName returns the logs by their names.
func (s *Set) ByName() map[string]*aggregates.Type { return ByName(s.Logs) }

// ByName returns types by their names.
func ByName(types []*aggregates.Type) map[string]*aggregates.Type {
	out := make(map[string]*aggregates.Type, len(types))
	for _, t := range types {
		out[t.Name] = t
	}

	return out
}

// Lookup returns the aggregate type with that name, singular or plural.
func (s *Set) Lookup(name string) (*aggregates.Type, bool) {
	for _, t := range s.Types {
		if t.Name == name || t.Plural == name {
			return t, true
		}
	}

	return nil, false
}

// Builtins describes the parts that cqrsflow contains without any additions.
type Builtins struct {
	Types, Closed []*aggregates.Type
	Projections   []pgmodel.Projection
	// ReservedNames are further names of consumer groups, which added parts must not use.
	ReservedNames []string
	// Paths are the paths of the built-in HTTP API, which added parts must not use.
	Paths []string
}

// New combines the built-in parts with the added parts, whose order does not matter. Errors wrap event.ErrConfig, and
// explain which part is wrong and how to correct it.
func New(builtins Builtins, parts ...Part) (*Set, error) {
	// The schemas come first, because generated code that is out of date can be the cause of any other error.
	comments, err := commentsOf(parts)
	if err != nil {
		return nil, err
	}

	types := slices.Clone(builtins.Types)
	parts = slices.Clone(parts)
	hasTenants := slices.ContainsFunc(parts, func(part Part) bool { return part.Tenants })
	for i, part := range parts {
		if part.Err != nil {
			return nil, part.Err
		}
		if part.Type == nil {
			continue
		}

		if err := checkNamesUnused(types, part.Type); err != nil {
			return nil, err
		}

		if anyPathStartsWith(builtins.Paths, part.Type.Plural) {
			return nil, configErrorf("the aggregate type %s needs another plural than %q: cqrsflow already uses /v1/%s",
				part.Type.Name, part.Type.Plural, part.Type.Plural)
		}

		if err := checkFields(part.Type.Viewed().ProtoReflect().Descriptor()); err != nil {
			return nil, err
		}

		if hasTenants && !part.Type.Shared { // copy the type, because another application may use it, too
			parts[i].Type = new(*part.Type)
			parts[i].Type.Tenanted = true
		}

		types = append(types, parts[i].Type)
	}

	set, err := resolve(builtins, types, parts)
	if err != nil {
		return nil, err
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
