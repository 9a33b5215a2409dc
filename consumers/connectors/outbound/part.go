package outbound

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// Part adds an outbound topic to an application, and the subcommand `outbound read`. Add one part for each outbound
// topic. If the Spec is invalid, the application fails to start with an error that wraps [event.ErrConfig].
func Part(spec Spec) cqrsflow.Part {
	spec.On = slices.Clone(spec.On)
	definition := &consumerserver.Outbound{
		Name:         spec.Name,
		BeginAt:      spec.BeginAt,
		AcceptErased: spec.AcceptErased,
		Outbound:     reactors.Outbound{Topic: spec.Topic, Timeout: spec.Timeout},
	}
	if slices.ContainsFunc(spec.On, Handler.isRegistered) {
		definition.LookUpSchemas = spec.lookUpSchemas
	} else {
		definition.Records = spec.kafkaRecords(nil)
	}

	for _, handler := range spec.On {
		definition.Events = append(definition.Events, handler.event)
	}

	feature := program.Feature{
		Name:        "outbound",
		Prepare:     prepare,
		Open:        open,
		CommandLine: program.CommandLineHooks{Doctor: doctor, Commands: commands},
	}
	part := program.ItemPart(feature, spec, spec.validateIn)
	return program.WithEntry(part, program.Entry{Outbound: definition, Err: spec.validate()})
}

// prepare implements program.Feature.Prepare.
func prepare(prog *program.Program, host *process.Host) (program.StartServers, error) {
	for _, spec := range program.Items[Spec](prog) {
		if err := spec.checkForeign(host.Settings.General.Prefix); err != nil {
			return nil, err
		}

		if err := spec.checkRules(); err != nil {
			return nil, err
		}
	}

	return nil, nil
}

// open adds the outbound topics to the AsyncAPI document, and creates them in an embedded Kafka. The role "react" runs
// them.
func open(_ context.Context, prog *program.Program, env *process.Env) (program.Extension, error) {
	specs := program.Items[Spec](prog)
	var served program.Served
	for _, spec := range specs {
		served.API.Outbound = append(served.API.Outbound, spec.describe())
	}

	return program.Extension{
		Connect: func(ctx context.Context) ([]string, error) { return nil, createTopics(ctx, env, specs) },
		Serve:   func(context.Context, *program.Services) (program.Served, error) { return served, nil },
	}, nil
}

// createTopics creates the topics if Kafka is embedded.
func createTopics(ctx context.Context, env *process.Env, specs []Spec) error {
	if !env.Local || env.Client == nil {
		return nil
	}

	for _, spec := range specs {
		if err := env.CreateForeignTopic(ctx, spec.Topic, int32(env.Settings.Topology.Partitions)); err != nil {
			return err
		}
	}

	return nil
}

// checkForeign returns an error if the topic belongs to Kafka, or to the system with this prefix.
func (s Spec) checkForeign(prefix string) error {
	if foreigntopic.IsReserved(prefix, s.Topic) {
		return fmt.Errorf("%w: outbound topic %q: the name %s is reserved for a topic of cqrsflow or Kafka; choose "+
			"another Topic, such as public.%s", event.ErrConfig, s.Name, s.Topic, s.Name)
	}

	return nil
}

// checkRules compiles the validation rules of the data. A rule that does not compile would dead-letter every event.
func (s Spec) checkRules() error {
	for _, handler := range s.On {
		if handler.kind != cloudEventHandler {
			continue
		}

		if err := codec.CheckRules(handler.data.ProtoReflect().Type().New().Interface()); err != nil {
			return fmt.Errorf("%w: outbound topic %q: %w", event.ErrConfig, s.Name, err)
		}
	}

	return nil
}

// describe returns the description of the topic for the AsyncAPI document.
func (s Spec) describe() api.OutboundTopic {
	topic := api.OutboundTopic{
		Name:        s.Name,
		Topic:       s.Topic,
		Description: s.Description,
		ContentType: string(s.encoding()),
	}
	for _, handler := range s.On {
		switch handler.kind {
		case cloudEventHandler:
			topic.Messages = append(topic.Messages, handler.data.ProtoReflect().Descriptor())
		case tombstoneHandler:
			topic.Tombstones = true
		case rawHandler, registeredHandler:
			topic.Raw = true
		}
	}

	return topic
}

// doctor checks that each topic exists and may be written.
func doctor(ctx context.Context, prog *program.Program, settings *config.Settings) (program.Diagnosis, error) {
	if !process.HasRole(settings, config.RoleReact) || !settings.Has("kafka.brokers") {
		return program.Diagnosis{}, nil
	}

	diagnosis := program.Diagnosis{Subject: "outbound topics"}
	client, err := settings.Kafka.NewClient()
	if err != nil {
		return diagnosis, err
	}
	defer client.Close()

	var problems []error
	for _, spec := range program.Items[Spec](prog) {
		if err := spec.checkForeign(settings.General.Prefix); err != nil {
			problems = append(problems, err)
			continue
		}

		topic, err := foreigntopic.Describe(ctx, client, spec.Topic, foreigntopic.Write)
		if err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", spec.Name, err))
		}

		if topic.Unreadable {
			note := fmt.Sprintf("%s: this Kafka user may not read %s, so a torn transaction can "+
				"lose its records unnoticed; ask for the permission Read", spec.Name, spec.Topic)
			diagnosis.Notes = append(diagnosis.Notes, note)
		}
	}

	return diagnosis, errors.Join(problems...)
}
