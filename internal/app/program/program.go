package program

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/apiserver"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/part"
)

// Program consists of the application's parts and its features. It is immutable.
type Program struct {
	*Catalog
	Features []*Feature
	// Schema describes the settings of the core and of the features.
	Schema *config.Schema

	// items contains the items of all parts that ItemPart has created.
	items []any
}

// New checks the parts, and connects them. Errors wrap event.ErrConfig.
func New(parts ...part.Part) (*Program, error) {
	prog := &Program{}
	builtIn := Builtins{ReservedNames: []string{"processor"}, Paths: reservedPaths(apiserver.Endpoints())}
	var entries []Entry
	var sections []config.Section
	var roles []config.Role
	var validations []func(*Program) error
	for i, wrapped := range parts {
		content := unwrap(wrapped)
		if content.entry == nil && content.feature == nil {
			return nil, fmt.Errorf("%w: part %d is the zero cqrsflow.Part; create parts with functions such as "+
				"cqrsflow.Aggregate", event.ErrConfig, i+1)
		}

		if content.entry != nil {
			entries = append(entries, *content.entry)
		}

		feature := content.feature
		if feature == nil {
			continue
		}

		if content.item != nil {
			prog.items = append(prog.items, content.item)
		}
		if content.validate != nil {
			validations = append(validations, content.validate)
		}

		if prog.Feature(feature.Name) != nil {
			if content.item != nil {
				continue
			}

			return nil, fmt.Errorf("%w: the program has the part %s twice", event.ErrConfig, feature.Name)
		}

		prog.Features = append(prog.Features, feature)
		builtIn.Entries = append(builtIn.Entries, feature.Entries...)
		builtIn.Types = slices.Concat(builtIn.Types, feature.Closed, feature.Aggregates)
		builtIn.Closed = append(builtIn.Closed, feature.Closed...)
		builtIn.Paths = append(builtIn.Paths, reservedPaths(feature.Endpoints)...)
		for _, endpoint := range feature.Endpoints {
			if err := endpoint.Check(); err != nil {
				return nil, err
			}
		}

		if feature.Settings.Struct != nil {
			sections = append(sections, feature.Settings)
		}

		roles = append(roles, feature.Roles...)
	}

	prog.Schema = config.NewSchema(sections, roles)
	for _, options := range Items[KafkaOptions](prog) {
		if err := prog.Schema.AddKafkaOptions(options); err != nil {
			return nil, fmt.Errorf("%w: cli.KafkaOptions: %w", event.ErrConfig, err)
		}
	}

	defaults, err := config.Load(config.Input{Schema: prog.Schema})
	if err != nil {
		return nil, err
	}

	// The application's parts must not use the names of the built-in consumers. To find these consumers, start with a
	// preliminary set that contains none of the application's parts.
	prog.Catalog = &Catalog{Types: builtIn.Types, Closed: builtIn.Closed}
	for _, c := range prog.Consumers(defaults) {
		builtIn.Projections = append(builtIn.Projections, c.Projection)
	}

	if prog.Catalog, err = NewCatalog(builtIn, entries...); err != nil {
		return nil, err
	}

	if len(prog.Open()) == 0 {
		return nil, fmt.Errorf("%w: this program has no aggregates: add cqrsflow.Aggregate", event.ErrConfig)
	}

	if err := prog.checkCipher(); err != nil {
		return nil, err
	}

	for _, validate := range validations {
		if err := validate(prog); err != nil {
			return nil, err
		}
	}

	return prog, nil
}

// Feature returns the feature with the given name, or nil.
func (p *Program) Feature(name string) *Feature {
	for _, f := range p.Features {
		if f.Name == name {
			return f
		}
	}

	return nil
}

// Check returns an error that lists the settings that the roles of a process need but lack, and the validation rules
// that do not compile. embed is true if the process may start
// embedded servers. The error wraps event.ErrConfig.
func (p *Program) Check(settings *config.Settings, embed bool) error {
	local := IsLocal(settings, embed)

	// These settings may be missing now, because the start sequence fills them in.
	var setDuringStart []string
	if embed {
		setDuringStart = []string{"kafka.brokers", "postgres.url"}
	}

	if local {
		setDuringStart = append(setDuringStart, "principal.keys")
	}

	errs := []error{settings.Require(setDuringStart...), p.CheckRules()}
	if !local {
		errs = append(errs, p.checkKeysForPrepare(settings))
	}

	for _, feature := range p.Features {
		if feature.Check != nil {
			errs = append(errs, feature.Check(settings, local))
		}
	}

	return errors.Join(errs...)
}

// checkKeysForPrepare returns an error if prepared commands would be signed with signature.Unkeyed, whose signatures
// anyone can forge. If policies are enforced, Settings.Require already demands keys.
func (p *Program) checkKeysForPrepare(settings *config.Settings) error {
	signs := slices.ContainsFunc(settings.RunningRoles(), func(r config.Role) bool { return r.Signs })
	if len(p.Prepares) == 0 || !signs || settings.Policies.Mode != "off" || settings.Has("principal.keys") {
		return nil
	}

	return fmt.Errorf("%w: cqrsflow.Prepare needs %s even without policies, to prove that %s was prepared: create a "+
		"key with `cqrsflow keys`", event.ErrConfig, settings.Name("principal.keys"), p.Prepares[0].Name())
}

// IsLocal reports whether a process embeds Kafka. It is then the whole system, and creates its own topics and secrets.
// embed is true if the process may start embedded servers.
func IsLocal(settings *config.Settings, embed bool) bool {
	return embed && !settings.Has("kafka.brokers")
}
