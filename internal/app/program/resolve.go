package program

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/custom"
	"github.com/cqrsflow/cqrsflow/internal/engine/deadline"
	"github.com/cqrsflow/cqrsflow/internal/engine/lists"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/engine/reactors"
	"github.com/cqrsflow/cqrsflow/internal/engine/subscribers"
	"github.com/cqrsflow/cqrsflow/internal/engine/tenancy"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
)

// resolver checks the application's parts, and connects them with each other and with the built-in parts.
type resolver struct {
	// names maps the names of consumer groups to a description of their owner, such as "a read model of cqrsflow".
	names map[string]string
	// views maps the names of SQL views to the names of their read models.
	views map[string]string
	// builtinPaths are the paths of the built-in API.
	builtinPaths []string
	// set is the result so far.
	set Set
}

// resolve checks the parts and returns them as a Set. Errors wrap event.ErrConfig.
func resolve(builtins Builtins, types []*aggregates.Type, parts []Part) (Set, error) {
	r := &resolver{
		builtinPaths: builtins.Paths,
		names:        map[string]string{},
		views:        map[string]string{},
		set: Set{
			Types:   types,
			Closed:  builtins.Closed,
			BuiltIn: namesOf(builtins.Types),
		},
	}
	var err error
	if r.set.Logs, err = aggregates.Logs(types); err != nil {
		return Set{}, err
	}

	for _, aggregateType := range types {
		if err := checkMarks(aggregateType); err != nil {
			return Set{}, err
		}
	}

	for _, name := range builtins.ReservedNames {
		r.names[name] = "cqrsflow"
	}

	for _, projection := range builtins.Projections {
		if err := r.reserveModel("cqrsflow", projection.Model); err != nil {
			return Set{}, err
		}
	}

	// The order matters: queries refer to read models, and routes must not use the paths of queries.
	steps := []func(Part) error{
		r.addList, r.addProjection, r.addIndexes, r.addReactor, r.addOutbound, r.addSubscriber,
		r.addQuery, r.addComposite, r.addRoute, r.addWorker, r.addPrepare,
	}
	for _, step := range steps {
		for _, part := range parts {
			if err := step(part); err != nil {
				return Set{}, err
			}
		}
	}

	if err := r.checkPrepared(); err != nil {
		return Set{}, err
	}

	for _, part := range parts {
		r.set.Removed = append(r.set.Removed, part.Removed...)
		if part.Policies != "" {
			r.set.Policies = append(r.set.Policies, part.Policies)
		}
		if part.Import != nil {
			r.set.Imports = append(r.set.Imports, *part.Import)
		}
	}

	return r.set, nil
}

// configErrorf is like fmt.Errorf, but the error wraps event.ErrConfig.
func configErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{event.ErrConfig}, args...)...)
}

// reserveModel reserves a read model's name and views.
func (r *resolver) reserveModel(owner string, model pgmodel.ReadModel) error {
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

// addList adds the part's list and the list's deadlines, if the part contains a list.
func (r *resolver) addList(part Part) error {
	if part.List == nil {
		if part.Public {
			return configErrorf("%s have cqrsflow.PublicList, but no list: add cqrsflow.List()", part.Type.Plural)
		}
		if part.Version != nil {
			return configErrorf("%s have cqrsflow.ListVersion, but no list: add cqrsflow.List()", part.Type.Plural)
		}
		if len(part.Deadlines) > 0 {
			return configErrorf("the deadline %s of %s needs a list of the aggregate's streams: add cqrsflow.List()",
				part.Deadlines[0].Field, part.Type.Plural)
		}

		return nil
	}

	options := part.Options
	for _, declared := range part.Deadlines {
		options.Deadlines = append(options.Deadlines, declared.Field)
	}

	list, err := listing.New(part.Type, options)
	if err != nil {
		return err
	}

	if err := checkPublicList(list); err != nil {
		return err
	}

	for i, declared := range part.Deadlines {
		resolved := deadline.Deadline{List: list, Field: list.Deadlines[i], Command: declared.Command}
		if err := checkDeadlineCommand(list.Type, declared); err != nil {
			return err
		}

		sameField := func(other deadline.Deadline) bool { return other.Name() == resolved.Name() }
		if slices.ContainsFunc(r.set.Deadlines, sameField) { // both commands would get the same ID
			return configErrorf("the deadline %s of %s is defined twice: a field can have only one command",
				declared.Field, list.Type.Plural)
		}

		r.set.Deadlines = append(r.set.Deadlines, resolved)
	}

	r.set.Lists = append(r.set.Lists, list)
	if len(list.SearchFields) > 0 {
		if err := r.reserveName("this program", "read model", list.Name()+pgmodel.MirrorSuffix); err != nil {
			return err
		}
	}

	return r.reserveModel("this program", lists.Model{List: list})
}

// checkDeadlineCommand returns an error if the command of a deadline could never be accepted.
func checkDeadlineCommand(typ *aggregates.Type, declared Deadline) error {
	if declared.Command == nil {
		return configErrorf("the deadline %s of %s has no command", declared.Field, typ.Plural)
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
		validate = codec.ValidateUnprepared
	}

	if violations := validate(declared.Command); len(violations) > 0 {
		return configErrorf("the deadline %s of %s sends a command that violates the rules of its schema: %s %s",
			declared.Field, typ.Plural, violations[0].Field, violations[0].Message)
	}

	return nil
}

// addProjection checks and adds the part's custom projection, if there is one.
func (r *resolver) addProjection(part Part) error {
	spec := part.Projection
	if spec == nil {
		return nil
	}

	if err := custom.CheckSpec(*spec); err != nil {
		return err
	}

	resolved := custom.ProjectionOf(*spec)
	if err := pgmodel.CheckModel(resolved.Model); err != nil {
		return err
	}

	name := resolved.Model.Name()
	if spec.Apply == nil {
		var events []string
		for _, handler := range spec.On {
			if hidden.Get(handler) == nil {
				return configErrorf("the read model %s has no function for %s: pass one to projection.On",
					name, handler.Event)
			}

			events = append(events, handler.Event)
		}

		if len(events) == 0 {
			return configErrorf("the read model %s reads no events: On is empty", name)
		}

		var missing string
		resolved.Wants, missing = recordedEventTypes(r.set.Types, events)
		if missing != "" {
			return configErrorf("the read model %s reads events of the type %s", name, missing)
		}

		if err := checkErasure(name, r.set.Types, events); err != nil {
			return err
		}
		if err := checkDeletion(name, r.set.Types, events); err != nil {
			return err
		}

		resolved.Aggregates = slices.Sorted(maps.Keys(resolved.Wants))
		resolved.Filter = filterBuiltInEvents(r.set.Types, events, resolved.Filter)
	}

	for _, aggregate := range resolved.Aggregates {
		if aggregates.LogOf(r.set.Logs, aggregate) == nil {
			return configErrorf(
				"the read model %s reads the aggregate type %q, which is not registered; registered are %s",
				name, aggregate, strings.Join(r.set.TypeNames(), ", "))
		}
	}

	if err := r.checkNoPlural(name); err != nil {
		return err
	}

	if r.set.hasTenants(resolved.Aggregates) {
		resolved.Model = tenancy.Model(resolved.Model)
	}

	r.set.Projections = append(r.set.Projections, resolved)
	return r.reserveModel("this program", resolved.Model)
}

// checkNoPlural checks the name of a read model. Policies refer to both read models and plurals by name.
func (r *resolver) checkNoPlural(name string) error {
	for _, t := range r.set.Types {
		if t.Plural == name {
			return configErrorf("the read model %q needs another name: it is the plural of %s", name, t.Name)
		}
	}

	return nil
}

// addIndexes checks and adds the part's custom search indexes.
func (r *resolver) addIndexes(part Part) error {
	for _, connect := range part.Indexes {
		index, err := connect(r.set.Lists)
		if err != nil {
			return err
		}

		if err := r.checkNoPlural(index.Model.Name()); err != nil {
			return err
		}
		if err := r.reserveModel("this program", index.Model); err != nil {
			return err
		}

		r.set.Indexes = append(r.set.Indexes, index)
	}

	return nil
}

// addSubscriber checks and adds the part's subscriber, if there is one.
func (r *resolver) addSubscriber(part Part) error {
	if part.Subscriber == nil {
		return nil
	}

	resolved := Subscriber{
		Spec:       *part.Subscriber,
		Projection: pgmodel.Projection{Model: subscribers.Model(*part.Subscriber)},
	}
	if err := pgmodel.CheckModel(resolved.Projection.Model); err != nil {
		return err
	}

	var events []string
	for _, handler := range resolved.On {
		if handler.Call == nil {
			return configErrorf("the subscriber %s has no function for %s: pass one to subscriber.On",
				resolved.Name, handler.Event)
		}

		events = append(events, handler.Event)
	}

	if err := checkSubscriber(resolved.Spec, events); err != nil {
		return configErrorf("the subscriber %s: %w", resolved.Name, err)
	}

	if len(events) == 0 {
		return configErrorf("the subscriber %s gets no events: On is empty", resolved.Name)
	}

	var missing string
	resolved.Projection.Wants, missing = recordedEventTypes(r.set.Types, events)
	if missing != "" {
		return configErrorf("the subscriber %s gets events of the type %s", resolved.Name, missing)
	}

	resolved.Projection.Aggregates = slices.Sorted(maps.Keys(resolved.Projection.Wants))
	resolved.Projection.Filter = filterBuiltInEvents(r.set.Types, events, nil)
	r.set.Subscribers = append(r.set.Subscribers, resolved)
	return r.reserveName("this program", "subscriber", resolved.Name)
}

// maxConcurrency limits the calls of a subscriber in one partition, because each search for due events lists them all.
const maxConcurrency = 1000

// checkSubscriber checks the settings of a subscriber that handles the given types of events.
func checkSubscriber(spec subscriber.Spec, events []string) error {
	switch {
	case spec.Timeout < 0:
		return fmt.Errorf("its Timeout is %v; it must be positive, or 0 for the default", spec.Timeout)
	case spec.RetryFor != 0 && spec.RetryFor < time.Second:
		return fmt.Errorf("its RetryFor is %v; it must be at least 1s, such as 48 * time.Hour, or 0", spec.RetryFor)
	case spec.RetryFor == 0 && spec.RetryKey != nil:
		return errors.New("it sets RetryKey, which needs RetryFor")
	case spec.MaxWaiting < 0:
		return fmt.Errorf("its MaxWaiting is %d; it must be positive, or 0 for the default", spec.MaxWaiting)
	case spec.Concurrency < 0 || spec.Concurrency > maxConcurrency:
		return fmt.Errorf("its Concurrency is %d; it must be from 1 to %d, or 0 for the default",
			spec.Concurrency, maxConcurrency)
	case spec.KeyConcurrency < 0 || spec.KeyConcurrency > maxConcurrency:
		return fmt.Errorf("its KeyConcurrency is %d; it must be from 1 to %d, or 0 for the default",
			spec.KeyConcurrency, maxConcurrency)
	case spec.KeyConcurrency > 0 && spec.RetryKey == nil:
		return errors.New("it sets KeyConcurrency, which needs RetryKey")
	case spec.Concurrency > 0 && spec.KeyConcurrency > spec.Concurrency:
		return fmt.Errorf("its KeyConcurrency is %d, which exceeds its Concurrency of %d",
			spec.KeyConcurrency, spec.Concurrency)
	case spec.StoresPersonalData && !slices.Contains(events, personal.ForgottenType):
		return errors.New("it sets StoresPersonalData, but would not notice an erasure: add a handler for " +
			"*decider.Forgotten")
	}

	return contract.CheckBeginAt(spec.BeginAt)
}

// addReactor checks and adds the part's reactor, if there is one. It finds the aggregate type that handles each of the
// reactor's commands.
func (r *resolver) addReactor(part Part) error {
	if part.Reactor == nil {
		return nil
	}

	resolved := Reactor{Spec: *part.Reactor, Targets: map[string]*aggregates.Type{}}
	var events []string
	for _, handler := range resolved.On {
		events = append(events, handler.Event)
	}

	for _, handler := range resolved.On {
		if hidden.Get(handler) == nil {
			return configErrorf("the reactor %s has no function for %s: pass one to reactor.On",
				resolved.Name, handler.Event)
		}

		for _, aggregateType := range r.set.Types {
			command, ok := aggregateType.CommandOf(handler.Command)
			if !ok {
				continue
			}

			if command.Step {
				return configErrorf("the reactor %s sends %s, which is only a decider.Step: send a transaction",
					resolved.Name, handler.Command)
			}

			if command.Prepared != "" {
				return configErrorf("the reactor %s sends %s, which has prepared fields, but a reactor cannot do I/O: "+
					"send it from a subscriber, or send a decider.Internal command without prepared fields",
					resolved.Name, handler.Command)
			}

			if other := resolved.Targets[handler.Command]; other != nil && other != aggregateType {
				return configErrorf(
					"the reactor %s sends %s, which both %s and %s handle: give each aggregate its own command",
					resolved.Name, handler.Command, other.Name, aggregateType.Name)
			}

			resolved.Targets[handler.Command] = aggregateType
		}

		target := resolved.Targets[handler.Command]
		if target == nil {
			return configErrorf("the reactor %s sends %s, a command that no aggregate registers",
				resolved.Name, handler.Command)
		}

		for _, source := range sourcesOf(r.set.Types, events, handler.Event) {
			if target.Tenanted && !source.Tenanted {
				return configErrorf("the reactor %s cannot send %s for %s: %s belong to tenants, but %s do not; use a "+
					"subscriber with principal.WithTenant",
					resolved.Name, handler.Command, handler.Event, target.Plural, source.Plural)
			}
		}
	}

	var missing string
	resolved.Wants, missing = recordedEventTypes(r.set.Types, events)
	if missing != "" {
		return configErrorf("the reactor %s reacts to events of the type %s", resolved.Name, missing)
	}

	if err := contract.CheckBeginAt(resolved.BeginAt); err != nil {
		return configErrorf("the reactor %s: %w", resolved.Name, err)
	}

	resolved.Filter = filterBuiltInEvents(r.set.Types, events, nil)

	// The reactor is created only to validate its configuration.
	if _, err := reactors.New(resolved.Configure(reactors.Config{Aggregates: r.set.ByName()})); err != nil {
		return err
	}

	r.set.Reactors = append(r.set.Reactors, resolved)
	return r.reserveName("this program", "reactor", resolved.Name)
}

// Configure returns base with the reactor-specific fields set. base provides the other settings, such as the Kafka
// options.
func (r Reactor) Configure(base reactors.Config) reactors.Config {
	base.Name = r.Name
	base.BeginAt = r.BeginAt
	base.MaxReactions = r.MaxReactions
	base.AcceptErased = r.AcceptErased
	base.Wants = r.Wants
	base.Filter = r.Filter
	if r.Outbound != nil {
		base.Outbound = r.Outbound
		return base
	}

	base.React = reactors.ReactionOf(r.Spec, r.Targets)
	base.Targets = nil
	for _, t := range r.Targets {
		base.Targets = append(base.Targets, t.Log())
	}

	slices.Sort(base.Targets)
	base.Targets = slices.Compact(base.Targets)
	return base
}
