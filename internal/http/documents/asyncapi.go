package documents

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/protofile"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// asyncDocument is the AsyncAPI 3.0 document (asyncapi.com) of the topics, built from the registered aggregates. It
// contains everything that a client in another language needs: addresses, keys, headers, and the .proto files of the
// bodies.
type asyncDocument struct {
	AsyncAPI           string                     `json:"asyncapi"`
	Info               asyncInfo                  `json:"info"`
	DefaultContentType string                     `json:"defaultContentType"`
	Servers            map[string]asyncServer     `json:"servers"`
	Channels           map[string]*asyncChannel   `json:"channels"`
	Operations         map[string]*asyncOperation `json:"operations"`
	Components         asyncComponents            `json:"components"`
}

// The following types mirror the objects of the AsyncAPI specification.

type asyncInfo struct {
	Title       string `json:"title"`
	Version     string `json:"version"`
	Description string `json:"description"`
}

// asyncServer has a variable instead of a host, because the brokers' addresses are not public.
type asyncServer struct {
	Host      string                   `json:"host"`
	Protocol  string                   `json:"protocol"`
	Variables map[string]asyncVariable `json:"variables"`
}

type asyncVariable struct {
	Default     string `json:"default"`
	Description string `json:"description"`
}

type asyncChannel struct {
	Address     string              `json:"address"`
	Description string              `json:"description"`
	Messages    map[string]asyncRef `json:"messages"`
}

type asyncOperation struct {
	Action  string   `json:"action"`
	Channel asyncRef `json:"channel"`
	Summary string   `json:"summary"`
}

type asyncRef struct {
	Ref string `json:"$ref"`
}

type asyncComponents struct {
	Messages map[string]*asyncMessage `json:"messages"`
	Schemas  map[string]any           `json:"schemas"`
}

// asyncMessage describes a Kafka record. Its payload is a JSON Schema, or a reference to a .proto file. The Protobuf
// field names the message in that file.
type asyncMessage struct {
	Name        string         `json:"name"`
	Summary     string         `json:"summary,omitempty"`
	ContentType string         `json:"contentType"`
	Headers     asyncRef       `json:"headers"`
	Payload     any            `json:"payload"`
	Bindings    asyncBindings  `json:"bindings"`
	Examples    []asyncExample `json:"examples,omitempty"`
	Protobuf    *asyncProtobuf `json:"x-protobuf,omitempty"`
}

type asyncExample struct {
	Headers map[string]string `json:"headers"`
	Payload any               `json:"payload,omitempty"`
}

type asyncBindings struct {
	Kafka asyncKafka `json:"kafka"`
}

type asyncKafka struct {
	Key            asyncRef `json:"key"`
	BindingVersion string   `json:"bindingVersion"`
}

// asyncProtobuf is the extension x-protobuf: the protobuf message of a body, and the file that defines the message.
type asyncProtobuf struct {
	Message string   `json:"message"`
	File    asyncRef `json:"file"`
}

const (
	// asyncMessages is the prefix of references to messages.
	asyncMessages = "#/components/messages/"
	// streamKey is the name of the schema of record keys.
	streamKey = "StreamID"
	// kafkaBinding is the version of AsyncAPI's Kafka binding.
	kafkaBinding = "0.5.0"
)

const topicsDescription = "The processor reads commands, and writes events and outcomes. " +
	"Each aggregate type has one topic for each of the three, and these topics have the same number of " +
	"partitions. A record's key is the stream ID. If the stream has a tenant, the key starts with the tenant and " +
	"a slash. The aggregate types of a consistency boundary share their topics. In these topics, the key is the " +
	"tenant, or an asterisk without tenants, and the header ce_subject contains the type and the ID. A record's " +
	"partition is Kafka's murmur2 hash of the key (librdkafka: `partitioner=murmur2_random`).\n\n" +
	"Records are CloudEvents 1.0 in the binary mode of the Kafka binding: attributes are headers, and the value " +
	"is the body. `ce_type` names the message. Schemas with the format `application/vnd.google.protobuf` are " +
	"complete .proto files. `x-file` is the path by which other files import them. A message's `x-protobuf` " +
	"names the protobuf message of its body, and the file that defines it.\n\n" +
	"Read with the isolation level read_committed. Otherwise you see events that never happened. An event's " +
	"`ce_id` is the same whenever it is read. The versions of a stream have no gaps. Offsets have gaps, because " +
	"transaction markers also use offsets."

// AsyncAPI returns the AsyncAPI document as JSON. appComments contains the comments of the application's schemas.
func AsyncAPI(topics []Topics, outbound []api.OutboundTopic, appComments map[string]string) ([]byte, error) {
	texts, err := loadComments(appComments)
	if err != nil {
		return nil, fmt.Errorf("comments of the schemas: %w", err)
	}

	builder := &builder{comments: texts, registry: huma.NewMapRegistry(SchemaPrefix, huma.DefaultSchemaNamer)}
	files := protofile.New(texts)
	doc := &asyncDocument{
		AsyncAPI:           "3.0.0",
		Info:               asyncInfo{Title: "cqrsflow", Version: "v1", Description: topicsDescription},
		DefaultContentType: codec.ContentTypeProtobuf,
		Servers: map[string]asyncServer{
			"kafka": {
				Host:     "{brokers}",
				Protocol: "kafka",
				Variables: map[string]asyncVariable{
					"brokers": {
						Default: "127.0.0.1:9092",
						Description: "The brokers, as in the setting kafka.brokers. The default is the broker of " +
							"`cqrsflow dev`.",
					},
				},
			},
		},
		Channels:   map[string]*asyncChannel{},
		Operations: map[string]*asyncOperation{},
		Components: asyncComponents{Messages: map[string]*asyncMessage{}, Schemas: map[string]any{}},
	}
	for _, names := range topics {
		builder.addChannels(doc, files, names)
	}

	for _, topic := range outbound {
		builder.addOutboundChannel(doc, files, topic)
	}

	for name, schema := range builder.registry.Map() {
		doc.Components.Schemas[name] = schema
	}

	for name, schema := range headerSchemas() {
		doc.Components.Schemas[name] = schema
	}

	protos, err := files.Texts()
	if err != nil {
		return nil, fmt.Errorf("AsyncAPI document: %w", err)
	}

	for path, text := range protos {
		doc.Components.Schemas[fileKey(path)] = map[string]any{
			"schemaFormat": "application/vnd.google.protobuf;version=3",
			"x-file":       path,
			"schema":       text,
		}
	}

	return json.MarshalIndent(doc, "", "  ")
}

// addChannels adds the three topics of an aggregate type or a boundary, with their messages.
func (b *builder) addChannels(doc *asyncDocument, files *protofile.Files, topics Topics) {
	typ := topics.Type
	aboutCommands := "Commands to " + typ.Plural +
		". Anyone who may write to the topic can publish them; `cqrs-auth` or the topic identifies the sender."
	commands := doc.addChannel(typ.Name+".commands", topics.Commands, "receive", aboutCommands)
	aboutEvents := "Events of " + typ.Plural + ". This topic is their event store."
	events := doc.addChannel(typ.Name+".events", topics.Events, "send", aboutEvents)

	members := typ.Members
	if members == nil {
		members = []*aggregates.Type{typ}
	}

	for _, member := range members {
		for _, command := range member.Commands {
			if command.Step {
				continue
			}

			message := b.asyncCommand(files, command, member.Messages[command.Type].Descriptor())
			doc.addMessage(commands, withAddress(member, message))
		}

		for _, name := range member.Events {
			descriptor := member.Messages[name].Descriptor()
			message := asyncRecord(files, descriptor, b.comments[name], "EventHeaders", eventExample(member.Name, name))
			doc.addMessage(events, withAddress(member, message))
		}
	}

	aboutOutcomes := "Outcomes of the commands to " + typ.Plural + "."
	outcomes := doc.addChannel(typ.Name+".outcomes", topics.Outcomes, "send", aboutOutcomes)
	descriptor := new(cqrsflowv1.Outcome).ProtoReflect().Descriptor()
	doc.addMessage(outcomes, asyncRecord(files, descriptor, b.comments[record.OutcomeType], "OutcomeHeaders", nil))
}

// addChannel adds a topic and its operation. The action is "send" or "receive", from the processor's point of view.
func (doc *asyncDocument) addChannel(name, address, action, about string) *asyncChannel {
	c := &asyncChannel{Address: address, Description: about, Messages: map[string]asyncRef{}}
	doc.Channels[name] = c
	doc.Operations[name] = &asyncOperation{Action: action, Channel: asyncRef{"#/channels/" + name}, Summary: about}
	return c
}

func (doc *asyncDocument) addMessage(c *asyncChannel, m *asyncMessage) {
	doc.Components.Messages[m.Name] = m
	c.Messages[m.Name] = asyncRef{asyncMessages + m.Name}
}

// asyncCommand describes a command as JSON, which is easier to write by hand. The processor accepts protobuf as well.
func (b *builder) asyncCommand(
	files *protofile.Files,
	command aggregates.Command,
	descriptor protoreflect.MessageDescriptor,
) *asyncMessage {
	out := asyncRecord(files, descriptor, b.comments[command.Type], "CommandHeaders", nil)
	schema := b.message(descriptor, sent)
	out.ContentType = codec.ContentTypeJSON
	out.Payload = schema
	out.Examples = []asyncExample{
		{
			Headers: map[string]string{
				"ce_id":        "0198c0de-0000-7000-8000-000000000001",
				"ce_type":      command.Type,
				"content-type": codec.ContentTypeJSON,
			},
			Payload: b.exampleValue(schema),
		},
	}
	return out
}

// asyncRecord describes a record whose body is a protobuf message.
func asyncRecord(
	files *protofile.Files,
	descriptor protoreflect.MessageDescriptor,
	summary, headersSchema string,
	example []asyncExample,
) *asyncMessage {
	file := asyncRef{SchemaPrefix + fileKey(files.Add(descriptor))}
	return &asyncMessage{
		Name:        string(descriptor.FullName()),
		Summary:     summary,
		ContentType: codec.ContentTypeProtobuf,
		Headers:     asyncRef{SchemaPrefix + headersSchema},
		Payload:     file,
		Bindings: asyncBindings{
			Kafka: asyncKafka{Key: asyncRef{SchemaPrefix + streamKey}, BindingVersion: kafkaBinding},
		},
		Examples: example,
		Protobuf: &asyncProtobuf{Message: string(descriptor.FullName()), File: file},
	}
}

// withAddress adds the record key and the header ce_subject to a message, if the tenants or the boundary of its
// aggregate type require them. It returns the message.
func withAddress(typ *aggregates.Type, message *asyncMessage) *asyncMessage {
	// Several aggregate types can share these messages, so the address of one type would be misleading.
	if slices.Contains([]string{personal.ForgetType, personal.ForgottenType, aggregates.DeletedType}, message.Name) {
		message.Summary = strings.TrimSpace(message.Summary + " The record is addressed like the others of its stream.")
		return message
	}

	// An address with placeholders shows the format of the key. A key that is only the ID needs no explanation.
	if typ.Keyed {
		message.Summary = strings.TrimSpace(message.Summary + " The record's key is `" +
			typ.RecordKey(typ.At("TENANT", "KEY")) + "`, where KEY is the stream's ID up to its first colon.")
	} else if key := typ.RecordKey(typ.At("TENANT", "ID")); key != "ID" {
		message.Summary = strings.TrimSpace(message.Summary + " The record's key is `" + key + "`.")
	}

	if typ.Boundary != "" {
		message.Examples[0].Headers["ce_subject"] = typ.Name + "/" + typ.Name + "-1"
	}

	return message
}

// eventExample returns example headers for the first event of a stream.
func eventExample(aggregate, typ string) []asyncExample {
	return []asyncExample{
		{Headers: map[string]string{
			"ce_specversion":   "1.0",
			"ce_source":        "/cqrsflow/" + aggregate,
			"ce_id":            aggregate + "-1/1",
			"ce_type":          typ,
			"content-type":     codec.ContentTypeProtobuf,
			"ce_time":          "2026-01-31T12:00:00Z",
			"ce_recordedtime":  "2026-01-31T12:00:00.000123Z",
			"ce_streamversion": "1",
			"ce_commandoffset": "0",
			"ce_lastofcommand": "1",
			"ce_causationid":   "0198c0de-0000-7000-8000-000000000001",
		}},
	}
}

// fileKey returns the name under which a .proto file is listed in the schemas. Such a name cannot contain slashes.
func fileKey(path string) string { return strings.ReplaceAll(path, "/", ".") }

// headerSchemas describes the headers of docs/format/records.md. Every value is text.
func headerSchemas() map[string]*huma.Schema {
	decimal := func(about string) *huma.Schema {
		return &huma.Schema{Type: huma.TypeString, Pattern: `^[0-9]+$`, Description: about}
	}
	text := func(about string) *huma.Schema { return &huma.Schema{Type: huma.TypeString, Description: about} }
	timestamp := func(about string) *huma.Schema {
		return &huma.Schema{Type: huma.TypeString, Format: "date-time", Description: about}
	}
	object := func(about string, required []string, properties map[string]*huma.Schema) *huma.Schema {
		return &huma.Schema{Type: huma.TypeObject, Description: about, Required: required, Properties: properties}
	}
	maxKeyLength := maxsize.Tenant + len("/") + maxsize.StreamID
	subject := text("In a consistency boundary: the aggregate type, a slash and the stream ID.")
	awaited := &huma.Schema{
		Type:        huma.TypeString,
		Enum:        []any{"1"},
		Description: "A caller waits for the events that follow, so the commands of reactors return the state.",
	}
	return map[string]*huma.Schema{
		streamKey: {
			Type:      huma.TypeString,
			Pattern:   `^[A-Za-z0-9._:/*-]+$`,
			MaxLength: &maxKeyLength,
			Description: "The stream ID, TENANT/ID, or in a boundary the tenant or *, as UTF-8. In a keyed " +
				"boundary, a slash and the partition key follow.",
		},
		"CommandHeaders": object("Headers of a command. Others are ignored.",
			[]string{"ce_type"}, map[string]*huma.Schema{
				"ce_subject": subject,
				"ce_type":    text("The command's type."),
				"ce_id": text("The command ID, 1 to 64 printable ASCII characters. A repeated command with the " +
					"same ID changes nothing. The default is the record's partition and offset."),
				"content-type": {
					Type:        huma.TypeString,
					Enum:        []any{codec.ContentTypeJSON, codec.ContentTypeProtobuf},
					Default:     codec.ContentTypeJSON,
					Description: "The encoding of the body.",
				},
				"ce_time":            timestamp("When the change happened. The default is the time of recording."),
				"ce_expectedversion": decimal("The version that the stream must have; 0 if it must not exist."),
				"ce_correlationid": text(
					"The correlation ID, which is copied to the events and the outcome; at most 256 bytes."),
				"ce_causationid": text("The ID of the command's cause; at most 256 bytes."),
				"traceparent":    text("W3C trace context, which the events and the outcome continue."),
				"cqrs-auth":      text("The sender, signed. Omit it on a trusted topic."),
				"cqrs-origin":    text("Set by reactors: the event with which their chain began."),
				"cqrs-reactions": decimal("The number of consecutive reactors that led to this record."),
				"cqrs-return": {
					Type: huma.TypeString,
					Enum: []any{"state", "all-states"},
					Description: "Requests the aggregate's state in the outcome. `all-states` also requests the " +
						"states of a transaction's other streams.",
				},
				"cqrs-awaited":        awaited,
				"cqrs-awaited-events": text("The awaited event types, separated by commas."),
			}),
		"EventHeaders": object("Headers of an event.",
			[]string{
				"ce_specversion", "ce_source", "ce_id", "ce_type", "content-type", "ce_time", "ce_recordedtime",
				"ce_streamversion", "ce_commandoffset",
			}, map[string]*huma.Schema{
				"ce_specversion": text("1.0"),
				"ce_source": text("The prefix of the topics and the aggregate type, such as " +
					"`/cqrsflow/order` or `/cqrsflow/tenants/acme/order`. With `ce_id` and `ce_recordedtime`, " +
					"it identifies the event."),
				"ce_id": text("The stream ID, a slash and the version. " +
					"A restore can give the ID of a lost event to a new event."),
				"ce_type":    text("The event's type."),
				"ce_subject": subject,
				"ce_transaction": text("If the command is a transaction: its type, a semicolon, and its " +
					"ce_subject. Its events are adjacent."),
				"content-type":     text("The encoding of the body."),
				"ce_dataschema":    text("The address of the body's schema, if there is a schema registry."),
				"ce_time":          timestamp("When the change happened."),
				"ce_recordedtime":  timestamp("When the record was appended."),
				"ce_streamversion": decimal("The event's version in the stream, from 1 and without gaps."),
				"ce_commandoffset": decimal(
					"Offset of its command, in the partition with the same number of the commands topic."),
				"ce_lastofcommand": {
					Type:        huma.TypeString,
					Enum:        []any{"1"},
					Description: "Present on the last event of a command.",
				},
				"ce_causationid":   text("The command ID."),
				"ce_correlationid": text("The correlation ID of the command."),
				"traceparent":      text("W3C trace context."),
				"cqrs-auth": text(
					"The sender of the command, if the signature was valid: `user:` or `service:` and the name."),
				"cqrs-variant": text("The variant that decided the command, if one was assigned."),
				"cqrs-origin":  text("Set by reactors: the event with which their chain began."),
				"cqrs-reactions": decimal(
					"The number of consecutive reactors that led to this record; absent if there were none."),
				"cqrs-awaited": awaited,
			}),
		"OutcomeHeaders": object("Headers of an outcome.",
			[]string{
				"ce_specversion", "ce_source", "ce_id", "ce_type", "content-type", "ce_recordedtime",
				"ce_commandoffset",
			}, map[string]*huma.Schema{
				"ce_specversion":   text("1.0"),
				"ce_source":        text("The source of the events, followed by `/outcomes`."),
				"ce_id":            text("Partition and offset of the command."),
				"ce_type":          text(record.OutcomeType),
				"ce_subject":       subject,
				"content-type":     text(codec.ContentTypeProtobuf),
				"ce_dataschema":    text("The address of the body's schema, if there is a schema registry."),
				"ce_recordedtime":  timestamp("When the record was appended."),
				"ce_streamversion": decimal("The stream's version after the command."),
				"ce_commandoffset": decimal(
					"Offset of the command, in the partition with the same number of the commands topic."),
				"ce_causationid":   text("The command ID."),
				"ce_correlationid": text("The correlation ID of the command."),
				"traceparent":      text("W3C trace context."),
				"cqrs-auth":        text("The sender of the command, if the signature was valid."),
				"cqrs-variant":     text("The variant that decided the command, if one was assigned."),
			}),
	}
}

// Topics names the topics of an aggregate type or a boundary.
type Topics struct {
	Type                       *aggregates.Type
	Commands, Events, Outcomes string
}
