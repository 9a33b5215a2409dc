package process

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/protofile"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

// registryConfig configures a registry.
type registryConfig struct {
	// URL is the base URL of the registry's API. Required.
	URL string
	// Username and Password are used for basic authentication if Username is set.
	Username, Password string
	// Prefix is the prefix of the topic names.
	Prefix string
	// Types are the aggregate types whose records have schemas.
	Types []*aggregates.Type
}

// registry registers the schemas of records in a schema registry, and looks up their IDs. The server must offer
// Confluent's API, as Apicurio and Karapace do. Each type in a topic is a subject, "<topic>-<type>". Confluent's
// clients call this naming TopicRecordNameStrategy. The methods of a nil registry do nothing.
type registry struct {
	cfg    registryConfig
	client *serde.Client
}

// newRegistry returns a registry without connecting to it. Errors wrap event.ErrConfig.
func newRegistry(cfg registryConfig) (*registry, error) {
	if err := checkEventsAreNotNested(cfg.Types); err != nil {
		return nil, err
	}

	client, err := serde.NewClient(serde.Config{
		URL:      cfg.URL,
		Username: cfg.Username,
		Password: cfg.Password,
		Section:  "schema_registry",
	})
	if err != nil {
		return nil, err
	}

	return &registry{cfg, client}, nil
}

// checkEventsAreNotNested returns an error for an event that is declared in another message. A record always selects
// the first message of its schema, so a deserializer would read such an event as the enclosing message.
func checkEventsAreNotNested(types []*aggregates.Type) error {
	for _, t := range types {
		for _, message := range findMessages(t.Events) {
			if message.Parent() != message.ParentFile() {
				return fmt.Errorf("%w: the event %s is a nested message, which readers of the schema registry would "+
					"misread; declare it at the top level of its file, or unset schema_registry.url",
					event.ErrConfig, message.FullName())
			}
		}
	}

	return nil
}

// topic describes a topic and the message types that it can contain.
type topic struct {
	aggregate, name string
	types           []protoreflect.MessageDescriptor
}

// topics returns the commands, events and outcomes topics of all aggregate types.
func (r *registry) topics() []topic {
	outcome := (*cqrsflowv1.Outcome)(nil).ProtoReflect().Descriptor()
	var all []topic
	for _, t := range r.cfg.Types {
		names := topology.TopicsOf(r.cfg.Prefix, t.Name)
		var commands []string
		for _, c := range t.OwnCommands() {
			if !slices.Contains(commands, c.Type) { // several members of a boundary can have cqrsflow.v1.Forget
				commands = append(commands, c.Type)
			}
		}

		all = append(all,
			topic{aggregate: t.Name, name: names.Commands, types: findMessages(commands)},
			topic{aggregate: t.Name, name: names.Events, types: findMessages(t.Events)},
			topic{aggregate: t.Name, name: names.Outcomes, types: []protoreflect.MessageDescriptor{outcome}},
		)
	}

	return all
}

// findMessages returns the messages with these names. It skips names that are not registered protobuf types.
func findMessages(names []string) []protoreflect.MessageDescriptor {
	var all []protoreflect.MessageDescriptor
	for _, name := range names {
		if m, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(name)); err == nil {
			all = append(all, m.Descriptor())
		}
	}

	return all
}

// Plan adds the schemas that are not registered yet to the plan. A schema that is incompatible with its earlier
// versions is added as a problem. The registry's settings define compatibility.
func (r *registry) Plan(ctx context.Context, plan *topology.Plan) error {
	if r == nil {
		return nil
	}

	for _, topic := range r.topics() {
		change := topology.Change{Action: topology.RegisterSchemas, Aggregate: topic.aggregate, Topic: topic.name}
		for _, message := range topic.types {
			subject, schema, err := subjectAndSchema(topic.name, message)
			if err != nil {
				return err
			}

			id, err := r.client.Lookup(ctx, subject, schema)
			if err != nil {
				return categorizeRegistryError(err)
			}
			if id != 0 {
				continue // already registered
			}

			compatible, err := r.client.IsCompatible(ctx, subject, schema)
			if err != nil {
				return categorizeRegistryError(err)
			}

			if !compatible {
				plan.Problems = append(plan.Problems, topology.Finding{
					Level:     topology.Problem,
					Aggregate: topic.aggregate,
					Topic:     topic.name,
					Message:   incompatibleMessage(subject),
				})
				continue
			}

			change.Schemas = append(change.Schemas, string(message.FullName()))
		}

		if change.Schemas != nil {
			plan.Changes = append(plan.Changes, change)
		}
	}

	return nil
}

// Apply registers the schemas of a plan.
func (r *registry) Apply(ctx context.Context, plan topology.Plan) error {
	if r == nil {
		return nil
	}

	for _, change := range plan.Changes {
		if change.Action != topology.RegisterSchemas {
			continue
		}

		for _, message := range findMessages(change.Schemas) {
			subject, schema, err := subjectAndSchema(change.Topic, message)
			if err != nil {
				return err
			}

			_, err = r.client.Register(ctx, subject, schema)
			if errors.Is(err, serde.ErrIncompatible) {
				return fmt.Errorf("%w: %s", event.ErrConfig, incompatibleMessage(subject))
			}
			if err != nil {
				return categorizeRegistryError(err)
			}
		}
	}

	return nil
}

// Schemas returns the schemas of all events that can be written, and of outcomes, by type. Its error wraps
// topology.ErrNotApplied if a schema is not registered, and event.ErrUnavailable if the registry does not respond.
func (r *registry) Schemas(ctx context.Context) (map[string]record.Schema, error) {
	if r == nil {
		return nil, nil
	}

	out := map[string]record.Schema{}
	for _, topic := range r.topics() {
		if topic.name == topology.TopicsOf(r.cfg.Prefix, topic.aggregate).Commands {
			continue
		}

		for _, message := range topic.types {
			subject, schema, err := subjectAndSchema(topic.name, message)
			if err != nil {
				return nil, err
			}

			id, err := r.client.Lookup(ctx, subject, schema)
			if err == nil && id == 0 {
				return nil, fmt.Errorf("%w: the schema %s is not in the registry %s",
					topology.ErrNotApplied, subject, r.cfg.URL)
			}

			if err != nil {
				return nil, categorizeRegistryError(err)
			}

			out[string(message.FullName())] = record.NewSchema(r.cfg.URL, id)
		}
	}

	return out, nil
}

// subjectAndSchema returns the subject of a type in a topic, and its schema.
func subjectAndSchema(topic string, m protoreflect.MessageDescriptor) (subject string, s sr.Schema, err error) {
	text, err := protofile.Single(m)
	return topic + "-" + string(m.FullName()), sr.Schema{Schema: text, Type: sr.TypeProtobuf}, err
}

func incompatibleMessage(subject string) string {
	return fmt.Sprintf("the schema %s is not compatible with the version in the registry; add fields instead of "+
		"changing them, or make it a new type that old events are converted to", subject)
}

// categorizeRegistryError makes a rejected request an error of the configuration, because a process must not wait for
// it to succeed.
func categorizeRegistryError(err error) error {
	if serde.IsRejection(err) {
		return wire.OneCategory(fmt.Errorf("%w: %w", event.ErrConfig, err))
	}

	return err
}
