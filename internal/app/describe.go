package app

import (
	"errors"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/reactors"
	"github.com/cqrsflow/cqrsflow/internal/engine/subscribers"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
)

// Effects returns the program's consumers whose work cannot be rebuilt from the log. personalStores names the
// subscribers that store personal data in another release, and therefore skip no erasure in this one.
func (p *Program) Effects(personalStores ...string) (all []contract.Effects) {
	for _, r := range p.Reactors {
		commands := slices.Sorted(maps.Keys(r.Targets))
		all = append(all, reactors.Effects{Config: r.Configure(reactors.Config{}), Commands: commands})
	}

	for _, s := range p.Subscribers {
		if slices.Contains(personalStores, s.Name) {
			s = s.KeepingErasures(p.Types)
		}

		all = append(all, subscribers.Effects{Spec: s.Spec, Reads: s.Projection.Wants})
	}

	for _, feature := range p.Features {
		if feature.Effects != nil {
			all = append(all, feature.Effects(p)...)
		}
	}

	return all
}

// Effects is Program.Effects with the subscribers as this process runs them.
func (p *Process) Effects() []contract.Effects { return p.Program.Effects(p.personalStores...) }

// Descriptions describes all consumers of the program, except for read models, which depend on the settings.
func (p *Program) Descriptions() (all []contract.Description) {
	for _, consumer := range p.Effects() {
		all = append(all, consumer.Describe())
	}

	for _, d := range p.Deadlines {
		all = append(all, contract.Description{
			Name:      d.Name(),
			Kind:      contract.Deadline,
			Service:   reactors.ServiceName,
			Commands:  []string{codec.Name(d.Command)},
			AfterLoss: "Deadlines of the affected streams wait until their lists are rebuilt.",
		})
	}

	for _, feature := range p.Features {
		if feature.Describe != nil {
			all = append(all, feature.Describe(p)...)
		}
	}

	return all
}

// NamesWithEffects returns the names of the Descriptions. A loss pauses these consumers.
func (p *Program) NamesWithEffects() (names []string) {
	for _, description := range p.Descriptions() {
		names = append(names, description.Name)
	}

	return names
}

// StoresForeignRecords reports whether any consumer has contract.Description.StoresForeignRecords.
func (p *Program) StoresForeignRecords() bool {
	return slices.ContainsFunc(p.Descriptions(), func(d contract.Description) bool { return d.StoresForeignRecords })
}

// ConsumerNames returns the names of the consumers of all kinds that the program can have.
func (p *Program) ConsumerNames(settings *config.Settings) (names []string) {
	for _, c := range p.Consumers(settings) {
		if c.Kind.IsReadModel() {
			names = append(names, c.Model.Name())
		}
	}

	return append(names, p.NamesWithEffects()...)
}

// CheckConsumerName returns an error if a feature's consumer has an invalid name, or shares its name with another
// consumer. Operators select all kinds of consumers by their names.
func (p *Program) CheckConsumerName(name string) error {
	if err := contract.CheckName(name); err != nil {
		return err
	}

	defaults, err := config.Load(config.Input{Schema: p.Schema})
	if err != nil {
		return err
	}

	others := slices.DeleteFunc(p.ConsumerNames(defaults), func(other string) bool { return other != name })
	if len(others) > 1 {
		return errors.New("it needs another Name: another consumer has this one")
	}

	return nil
}
