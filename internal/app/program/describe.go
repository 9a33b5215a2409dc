package program

import (
	"errors"
	"maps"
	"slices"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/evolution"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Effects returns the program's consumers whose work cannot be rebuilt from the log. personalStores names the
// subscribers that store personal data in another release, and therefore skip no erasure in this one.
func (p *Program) Effects(personalStores ...string) (all []consumerinfo.Effects) {
	for _, r := range p.Reactors {
		all = append(all, r.Effects())
	}

	for _, s := range p.Subscribers {
		if slices.Contains(personalStores, s.Name) {
			s = s.KeepingErasures(p.Types)
		}

		all = append(all, s.Effects())
	}

	return all
}

// Descriptions describes all consumers of the program, except for read models, which depend on the settings.
func (p *Program) Descriptions() (all []consumerinfo.Description) {
	for _, consumer := range p.Effects() {
		all = append(all, consumer.Describe())
	}

	for _, d := range p.Deadlines {
		all = append(all, consumerinfo.Description{
			Name:      d.Name(),
			Kind:      consumerinfo.Deadline,
			Service:   consumerserver.ReactorService,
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

// StoresForeignRecords reports whether any consumer has consumerinfo.Description.StoresForeignRecords.
func (p *Program) StoresForeignRecords() bool {
	return slices.ContainsFunc(p.Descriptions(), func(d consumerinfo.Description) bool {
		return d.StoresForeignRecords
	})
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
	if err := consumerinfo.CheckName(name); err != nil {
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

// Described returns the program as the history of schemas records it. decides is true for the "command" role.
func (p *Program) Described(decides bool) evolution.Program {
	consumers := map[string][]string{}
	var personalStores []string
	for _, d := range p.Descriptions() {
		if d.IsNameRecorded {
			consumers[d.Kind.Noun()] = append(consumers[d.Kind.Noun()], d.Name)
		}
		if d.PassesErasures && !d.IsTransactional {
			personalStores = append(personalStores, d.Name)
		}
	}

	listVersions := map[string]int{}
	for _, list := range p.Lists {
		listVersions[list.Type.Name] = list.Version
	}

	executable, _ := process.Executable() // The check of version numbers logs the error.
	return evolution.Program{
		Types:          p.Types,
		ListVersions:   listVersions,
		Consumers:      consumers,
		PersonalStores: personalStores,
		Handlers:       p.handlers(),
		Readers:        p.readers(),
		Executable:     executable,
		Removed:        p.Removed,
		Decides:        decides,
	}
}

// handlers returns evolution.Program.Handlers. It leaves out erasures, which no release can lose: see
// consumerserver.Subscriber.KeepingErasures.
func (p *Program) handlers() map[string][]string {
	handlers := map[string][]string{}
	for _, consumer := range p.Effects() {
		description := consumer.Describe()
		handlers[description.Name] = slices.DeleteFunc(eventTypesOf(description.Reads),
			func(name string) bool { return name == personal.ForgottenType })
	}

	for _, r := range p.Reactors {
		if r.Outbound == nil {
			handlers[r.Name] = r.Steps(p.Types)
		}
	}

	return handlers
}

// readers returns evolution.Program.Readers.
func (p *Program) readers() map[string][]string {
	readers := map[string][]string{}
	for _, consumer := range p.Effects() {
		description := consumer.Describe()
		readers[description.String()] = eventTypesOf(description.Reads)
	}

	for _, projection := range p.Projections {
		readers["projection "+projection.Model.Name()] = eventTypesOf(projection.Wants)
	}

	for _, index := range p.Indexes {
		readers["search index "+index.Model.Name()] = eventTypesOf(index.Wants)
	}

	return readers
}

// eventTypesOf returns the distinct event types of all logs.
func eventTypesOf(byLog map[string][]string) []string {
	all := slices.Concat(slices.Collect(maps.Values(byLog))...)
	slices.Sort(all)
	return slices.Compact(all)
}
