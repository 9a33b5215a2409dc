package program

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// resolver checks the application's parts, and connects them with each other and with the built-in parts.
type resolver struct {
	// names maps the names of consumer groups to a description of their owner, such as "a read model of cqrsflow".
	names map[string]string
	// views maps the names of SQL views to the names of their read models.
	views map[string]string
	// builtinModels are the projections of cqrsflow and of its features.
	builtinModels []readmodel.Projection
	// builtinPaths are the paths of the built-in API.
	builtinPaths []string
	// catalog is the result so far.
	catalog Catalog
}

// resolve checks the parts and returns them as a Catalog. Errors wrap event.ErrConfig.
func resolve(builtins Builtins, types []*aggregates.Type, entries []Entry) (Catalog, error) {
	r := &resolver{
		builtinModels: builtins.Projections,
		builtinPaths:  builtins.Paths,
		names:         map[string]string{},
		views:         map[string]string{},
		catalog: Catalog{
			Types:   types,
			Closed:  builtins.Closed,
			BuiltIn: aggregates.Names(builtins.Types),
		},
	}
	var err error
	if r.catalog.Logs, err = aggregates.Logs(types); err != nil {
		return Catalog{}, err
	}

	for _, aggregateType := range types {
		if err := checkMarks(aggregateType); err != nil {
			return Catalog{}, err
		}
	}

	for _, name := range builtins.ReservedNames {
		r.names[name] = "cqrsflow"
	}

	for _, projection := range builtins.Projections {
		if err := r.reserveModel("cqrsflow", projection.Model); err != nil {
			return Catalog{}, err
		}
	}

	// The order matters: queries refer to read models, and routes must not use the paths of queries.
	steps := []func(Entry) error{
		r.addList, r.addProjection, r.addTable, r.addIndexes, r.addReactor, r.addOutbound, r.addSubscriber,
		r.addQuery, r.addComposite, r.addRoute, r.addWorker, r.addPrepare, r.addImport,
	}
	for _, step := range steps {
		for _, entry := range entries {
			if err := step(entry); err != nil {
				return Catalog{}, err
			}
		}
	}

	if err := r.checkPrepared(); err != nil {
		return Catalog{}, err
	}

	for _, entry := range entries {
		r.catalog.Removed = append(r.catalog.Removed, entry.Removed...)
		if entry.Policies != "" {
			r.catalog.Policies = append(r.catalog.Policies, entry.Policies)
		}
	}

	return r.catalog, nil
}

// configErrorf is like fmt.Errorf, but the error wraps event.ErrConfig.
func configErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{event.ErrConfig}, args...)...)
}

// reserveModel reserves a read model's name and views.
func (r *resolver) reserveModel(owner string, model readmodel.ReadModel) error {
	if err := r.reserveName(owner, "read model", model.Name()); err != nil {
		return err
	}

	for _, view := range slices.Sorted(maps.Keys(model.Views())) {
		if takenBy, taken := r.views[view]; taken {
			return configErrorf("the read models %s and %s cannot both have the view %q: rename one",
				takenBy, model.Name(), view)
		}

		r.views[view] = model.Name()
	}

	return nil
}

// reserveName reserves the name of a consumer group. owner and kind describe the consumer in errors.
func (r *resolver) reserveName(owner, kind, name string) error {
	if takenBy, taken := r.names[name]; taken {
		return configErrorf("the %s %q needs another name: %s has this one", kind, name, takenBy)
	}

	article := "a"
	if strings.ContainsAny(kind[:1], "aeiou") {
		article = "an"
	}

	r.names[name] = fmt.Sprintf("%s %s of %s", article, kind, owner)
	return nil
}

// addList adds the entry's list and the list's deadlines, if the entry contains a list.
func (r *resolver) addList(entry Entry) error {
	if entry.List == nil {
		if entry.Public {
			return configErrorf("%s have cqrsflow.PublicList, but no list: add cqrsflow.List()", entry.Type.Plural)
		}
		if len(entry.Alphabetical) > 0 {
			return configErrorf("%s have cqrsflow.Alphabetical, but no list: add cqrsflow.List()", entry.Type.Plural)
		}
		if entry.Version != nil {
			return configErrorf("%s have cqrsflow.ListVersion, but no list: add cqrsflow.List()", entry.Type.Plural)
		}
		if len(entry.Deadlines) > 0 {
			return configErrorf("the deadline %s of %s needs a list of the aggregate's streams: add cqrsflow.List()",
				entry.Deadlines[0].Field, entry.Type.Plural)
		}

		return nil
	}

	options := entry.Options
	for _, declared := range entry.Deadlines {
		options.Deadlines = append(options.Deadlines, declared.Field)
	}

	list, err := listing.New(entry.Type, options)
	if err != nil {
		return err
	}

	if err := checkPublicList(list); err != nil {
		return err
	}

	for i, declared := range entry.Deadlines {
		resolved := consumerserver.Deadline{
			Type:        list.Type,
			Path:        list.Deadlines[i].Name,
			Command:     declared.Command,
			UsesDueTime: declared.Time == DueTime,
			List:        list,
			Field:       list.Deadlines[i],
		}
		if err := checkDeadlineCommand(list.Type, declared); err != nil {
			return err
		}

		sameField := func(other consumerserver.Deadline) bool { return other.Name() == resolved.Name() }
		if slices.ContainsFunc(r.catalog.Deadlines, sameField) { // both commands would get the same ID
			return configErrorf("the deadline %s of %s is defined twice: a field can have only one command",
				declared.Field, list.Type.Plural)
		}

		r.catalog.Deadlines = append(r.catalog.Deadlines, resolved)
	}

	r.catalog.Lists = append(r.catalog.Lists, list)
	if len(list.SearchFields) > 0 {
		if err := r.reserveName("this program", "read model", list.Name()+readmodel.MirrorSuffix); err != nil {
			return err
		}
	}

	return r.reserveModel("this program", consumerserver.ListProjection(list).Model)
}

// checkDeadlineCommand returns an error if the command of a deadline could never be accepted.
func checkDeadlineCommand(typ *aggregates.Type, declared Deadline) error {
	if declared.Command == nil {
		return configErrorf("the deadline %s of %s has no command", declared.Field, typ.Plural)
	}

	if declared.Time != DueTime && declared.Time != FiringTime {
		return configErrorf("the deadline %s of %s needs cqrsflow.DueTime or cqrsflow.FiringTime",
			declared.Field, typ.Plural)
	}

	command, known := typ.CommandOf(codec.Name(declared.Command))
	switch {
	case !known:
		return configErrorf("the deadline %s of %s sends %s, which is not one of their commands",
			declared.Field, typ.Plural, codec.Name(declared.Command))
	case command.Step:
		return configErrorf("the deadline %s of %s sends %s, which is only a decider.Step: send a transaction",
			declared.Field, typ.Plural, command.Type)
	}

	validate := codec.Validate
	if command.Prepared != "" {
		validate = func(m proto.Message) []event.FieldError { return codec.ValidateUnprepared(m, codec.WithValues) }
	}

	if violations := validate(declared.Command); len(violations) > 0 {
		return configErrorf("the deadline %s of %s sends a command that violates the rules of its schema: %s %s",
			declared.Field, typ.Plural, violations[0].Field, violations[0].Message)
	}

	return nil
}

// checkNoPlural checks the name of a read model. Policies refer to both read models and plurals by name.
func (r *resolver) checkNoPlural(name string) error {
	for _, t := range r.catalog.Types {
		if t.Plural == name {
			return configErrorf("the read model %q needs another name: it is the plural of %s", name, t.Name)
		}
	}

	return nil
}

// addIndexes checks and adds the entry's custom search indexes.
func (r *resolver) addIndexes(entry Entry) error {
	for _, connect := range entry.Indexes {
		index, err := connect(r.catalog.Types, r.catalog.Lists)
		if err != nil {
			return err
		}

		if err := r.checkNoPlural(index.Model.Name()); err != nil {
			return err
		}
		if err := r.reserveModel("this program", index.Model); err != nil {
			return err
		}

		r.catalog.Indexes = append(r.catalog.Indexes, index)
	}

	return nil
}

// addProjection checks and adds the entry's custom projection, if there is one.
func (r *resolver) addProjection(entry Entry) error {
	if entry.Projection == nil {
		return nil
	}

	resolved, err := consumerserver.ResolveProjection(*entry.Projection, r.catalog.Types, r.catalog.Logs)
	if err != nil {
		return err
	}

	if err := r.checkNoPlural(resolved.Model.Name()); err != nil {
		return err
	}

	r.catalog.Projections = append(r.catalog.Projections, resolved)
	return r.reserveModel("this program", resolved.Model)
}

// addTable checks and adds the entry's table, if there is one.
func (r *resolver) addTable(entry Entry) error {
	if entry.Table == nil {
		return nil
	}

	table, resolved, err := consumerserver.ResolveTable(*entry.Table, r.catalog.Types)
	if err != nil {
		return err
	}

	if err := r.checkNoPlural(table.Name); err != nil {
		return err
	}
	if r.isFirstWordTaken(strings.TrimPrefix(table.Path(), "/v1/")) {
		return configErrorf("the table %q needs another name: cqrsflow already uses %s", table.Name, table.Path())
	}

	r.catalog.Tables = append(r.catalog.Tables, table)
	r.catalog.Projections = append(r.catalog.Projections, resolved)
	return r.reserveModel("this program", resolved.Model)
}

// addSubscriber checks and adds the entry's subscriber, if there is one.
func (r *resolver) addSubscriber(entry Entry) error {
	if entry.Subscriber == nil {
		return nil
	}

	resolved, err := consumerserver.ResolveSubscriber(*entry.Subscriber, r.catalog.Types)
	if err != nil {
		return err
	}

	if entry.OnlyStream != "" {
		resolved.Projection.Filter = func(e *event.Envelope) bool { return e.Stream == entry.OnlyStream }
	}

	r.catalog.Subscribers = append(r.catalog.Subscribers, resolved)
	return r.reserveName("this program", "subscriber", resolved.Name)
}

// addReactor checks and adds the entry's reactor, if there is one.
func (r *resolver) addReactor(entry Entry) error {
	if entry.Reactor == nil {
		return nil
	}

	resolved, err := consumerserver.ResolveReactor(*entry.Reactor, r.catalog.Types, r.catalog.Logs)
	if err != nil {
		return err
	}

	r.catalog.Reactors = append(r.catalog.Reactors, resolved)
	return r.reserveName("this program", "reactor", resolved.Name)
}

// addOutbound checks and adds the entry's outbound topic, if there is one.
func (r *resolver) addOutbound(entry Entry) error {
	if entry.Outbound == nil {
		return nil
	}

	resolved, err := consumerserver.ResolveOutbound(entry.Outbound, r.catalog.Types, r.catalog.Logs)
	if err != nil {
		return err
	}

	r.catalog.Reactors = append(r.catalog.Reactors, resolved)
	return r.reserveName("this program", "outbound topic", resolved.Name)
}
