package documents

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/schema/protofile"
	"github.com/cqrsflow/cqrsflow/schemas"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// asyncDocument is the AsyncAPI 3.0 document (asyncapi.com) of the topics, built from the registered aggregates. It has
// all that a program in another language needs: addresses, keys, headers, and the .proto files of the bodies.
type asyncDocument struct {
	AsyncAPI           string                     `json:"asyncapi"`
	Info               asyncInfo                  `json:"info"`
	DefaultContentType string                     `json:"defaultContentType"`
	Servers            map[string]asyncServer     `json:"servers"`
	Channels           map[string]*asyncChannel   `json:"channels"`
	Operations         map[string]*asyncOperation `json:"operations"`
	Components         asyncComponents            `json:"components"`
}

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

// asyncMessage is a record. Its payload is a JSON Schema, or the .proto file with the message that Protobuf names.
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

type asyncProtobuf struct {
	Message string   `json:"message"`
	File    asyncRef `json:"file"`
}

const (
	asyncMessages = "#/components/messages/"
	streamKey     = "StreamID"
)

const aboutTopics = `Commands go in; events and outcomes come out. Each aggregate type has one topic for each of the three, all with the same number of partitions. A record's key is the stream ID, after the tenant and a slash if it has one. The aggregate types of a consistency boundary share their topics; there the key is the tenant, or an asterisk without tenants, and the header ce_subject has the type and the ID. A record's partition is Kafka's murmur2 hash of the key (librdkafka: ` + "`partitioner=murmur2_random`" + `).

Records are CloudEvents 1.0 in the binary mode of the Kafka binding: attributes are headers, and the value is the body. ` + "`ce_type`" + ` names the message. Schemas with the format ` + "`application/vnd.google.protobuf`" + ` are complete .proto files. ` + "`x-file`" + ` is the path by which other files import them. A message's ` + "`x-protobuf`" + ` names the protobuf message of its body, and the file that defines it.

Read with the isolation level read_committed; otherwise you see events that never happened. An event's ` + "`ce_id`" +
	` is the same whenever it is read. The versions of a stream have no gaps. Offsets do, because the markers of transactions take offsets, too.`

// AsyncAPI returns the document as JSON. more has the comments of a program's own schemas.
func AsyncAPI(topics []Topics, more map[string]string) ([]byte, error) {
	texts, err := comments(more)
	if err != nil {
		return nil, fmt.Errorf("comments of the schemas: %w", err)
	}

	d := &Builder{comments: texts, registry: huma.NewMapRegistry(SchemaPrefix, huma.DefaultSchemaNamer)}
	files := protofile.New(texts)
	doc := &asyncDocument{
		AsyncAPI:           "3.0.0",
		Info:               asyncInfo{"cqrsflow", "v1", aboutTopics},
		DefaultContentType: schemas.ContentTypeProtobuf,
		Servers: map[string]asyncServer{
			"kafka": {
				"{brokers}",
				"kafka",
				map[string]asyncVariable{
					"brokers": {
						"127.0.0.1:9092",
						"The brokers, as in the setting kafka.brokers. The default is the broker of `cqrsflow dev`.",
					},
				},
			},
		},
		Channels:   map[string]*asyncChannel{},
		Operations: map[string]*asyncOperation{},
		Components: asyncComponents{map[string]*asyncMessage{}, map[string]any{}},
	}
	for _, of := range topics {
		t := of.Type
		commands := doc.channel(t.Name+".commands",
			of.Commands, "receive",
			"Commands to "+t.Plural+
				". Anyone who may write to the topic can publish them; `cqrs-auth` identifies the sender.")
		events := doc.channel(t.Name+".events",
			of.Events, "send", "Events of "+t.Plural+". This topic is their event store.")
		members := t.Members
		if members == nil {
			members = []*aggregates.Type{t}
		}

		for _, m := range members {
			for _, c := range m.Commands {
				if !c.Step {
					doc.add(commands, placed(m, d.asyncCommand(files, c, m.Messages[c.Type].Descriptor())))
				}
			}

			for _, name := range m.Events {
				doc.add(events,
					placed(m, asyncRecord(files, m.Messages[name].Descriptor(), d.comments[name], "EventHeaders",
						eventExample(m.Name, name))))
			}
		}

		outcomes := doc.channel(t.Name+".outcomes", of.Outcomes, "send", "Outcomes of the commands to "+t.Plural+".")
		m := new(cqrsflowv1.Outcome).ProtoReflect()
		doc.add(outcomes, asyncRecord(files, m.Descriptor(), d.comments[record.OutcomeType], "OutcomeHeaders", nil))
	}

	for name, s := range d.registry.Map() {
		doc.Components.Schemas[name] = s
	}

	for name, s := range headerSchemas() {
		doc.Components.Schemas[name] = s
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

func (doc *asyncDocument) channel(name, address, action, about string) *asyncChannel {
	c := &asyncChannel{Address: address, Description: about, Messages: map[string]asyncRef{}}
	doc.Channels[name] = c
	doc.Operations[name] = &asyncOperation{Action: action, Channel: asyncRef{"#/channels/" + name}, Summary: about}
	return c
}

func (doc *asyncDocument) add(c *asyncChannel, m *asyncMessage) {
	doc.Components.Messages[m.Name] = m
	c.Messages[m.Name] = asyncRef{asyncMessages + m.Name}
}

// asyncCommand describes a command as JSON, which is easier to write by hand. The processor accepts protobuf as well.
func (d *Builder) asyncCommand(
	files *protofile.Files,
	c aggregates.Command,
	m protoreflect.MessageDescriptor,
) *asyncMessage {
	out := asyncRecord(files, m, d.comments[c.Type], "CommandHeaders", nil)
	s := d.message(m, sent)
	out.ContentType = schemas.ContentTypeJSON
	out.Payload = s
	out.Examples = []asyncExample{
		{
			map[string]string{
				"ce_id":        "0198c0de-0000-7000-8000-000000000001",
				"ce_type":      c.Type,
				"content-type": schemas.ContentTypeJSON,
			},
			d.example(s, "", 0),
		},
	}
	return out
}

// asyncRecord describes a record whose body is a protobuf message.
func asyncRecord(
	files *protofile.Files,
	m protoreflect.MessageDescriptor,
	about, headers string,
	example []asyncExample,
) *asyncMessage {
	file := asyncRef{SchemaPrefix + fileKey(files.Add(m))}
	return &asyncMessage{
		Name:        string(m.FullName()),
		Summary:     about,
		ContentType: schemas.ContentTypeProtobuf,
		Headers:     asyncRef{SchemaPrefix + headers},
		Payload:     file,
		Bindings:    asyncBindings{asyncKafka{asyncRef{SchemaPrefix + streamKey}, "0.5.0"}},
		Examples:    example,
		Protobuf:    &asyncProtobuf{string(m.FullName()), file},
	}
}

// placed adds to a message of an aggregate type what its boundary and its tenants need.
func placed(t *aggregates.Type, m *asyncMessage) *asyncMessage {
	if a := t.At("TENANT", "ID"); a.RecordKey() != "ID" {
		m.Summary = strings.TrimSpace(m.Summary + " The record's key is `" + a.RecordKey() + "`.")
	}
	if t.Boundary != "" {
		m.Examples[0].Headers["ce_subject"] = t.Name + "/" + t.Name + "-1"
	}

	return m
}

func eventExample(aggregate, typ string) []asyncExample {
	return []asyncExample{
		{Headers: map[string]string{
			"ce_specversion":   "1.0",
			"ce_source":        "/cqrsflow/" + aggregate,
			"ce_id":            aggregate + "-1/1",
			"ce_type":          typ,
			"content-type":     schemas.ContentTypeProtobuf,
			"ce_time":          "2026-01-31T12:00:00Z",
			"ce_recordedtime":  "2026-01-31T12:00:00.000123Z",
			"ce_streamversion": "1",
			"ce_commandoffset": "0",
			"ce_lastofcommand": "1",
			"ce_causationid":   "0198c0de-0000-7000-8000-000000000001",
		}},
	}
}

func fileKey(path string) string { return strings.ReplaceAll(path, "/", ".") }

// headerSchemas describes the headers of docs/format/records.md. Every value is text.
func headerSchemas() map[string]*huma.Schema {
	decimal := func(about string) *huma.Schema {
		return &huma.Schema{Type: huma.TypeString, Pattern: `^[0-9]+$`, Description: about}
	}
	word := func(about string) *huma.Schema { return &huma.Schema{Type: huma.TypeString, Description: about} }
	at := func(about string) *huma.Schema {
		return &huma.Schema{Type: huma.TypeString, Format: "date-time", Description: about}
	}
	object := func(about string, required []string, properties map[string]*huma.Schema) *huma.Schema {
		return &huma.Schema{Type: huma.TypeObject, Description: about, Required: required, Properties: properties}
	}
	most := event.MaxTenant + 1 + event.MaxStreamID
	subject := word("In a consistency boundary: the aggregate type, a slash and the stream ID.")
	awaited := &huma.Schema{
		Type:        huma.TypeString,
		Enum:        []any{"1"},
		Description: "Somebody waits for what follows, so the commands of reactors return the state.",
	}
	return map[string]*huma.Schema{
		streamKey: {
			Type:        huma.TypeString,
			Pattern:     `^[A-Za-z0-9._:/*-]+$`,
			MaxLength:   &most,
			Description: "The stream ID, TENANT/ID, or in a boundary the tenant or *, as UTF-8.",
		},
		"CommandHeaders": object("Headers of a command. Others are ignored.",
			[]string{"ce_type"}, map[string]*huma.Schema{
				"ce_subject": subject,
				"ce_type":    word("The command's type."),
				"ce_id": word("The command ID, 1 to 64 printable ASCII characters. A repeated command with the " +
					"same ID changes nothing. The default is the record's partition and offset."),
				"content-type": {
					Type:        huma.TypeString,
					Enum:        []any{schemas.ContentTypeJSON, schemas.ContentTypeProtobuf},
					Default:     schemas.ContentTypeJSON,
					Description: "The encoding of the body.",
				},
				"ce_time":            at("When it happened. The default is when it is recorded."),
				"ce_expectedversion": decimal("The version that the stream must have; 0 if it must not exist."),
				"ce_correlationid": word(
					"The correlation ID, which is copied to the events and the outcome; at most 256 bytes."),
				"ce_causationid": word("What caused the command; at most 256 bytes."),
				"traceparent":    word("W3C trace context, which the events and the outcome continue."),
				"cqrs-auth":      word("The sender, signed."),
				"cqrs-origin":    word("Set by reactors: the event with which their chain began."),
				"cqrs-reactions": decimal("How many reactors in a row led to it."),
				"cqrs-return": {
					Type:        huma.TypeString,
					Enum:        []any{"state"},
					Description: "Asks for the aggregate's state in the outcome.",
				},
				"cqrs-awaited": awaited,
			}),
		"EventHeaders": object("Headers of an event.",
			[]string{
				"ce_specversion", "ce_source", "ce_id", "ce_type", "content-type", "ce_time", "ce_recordedtime",
				"ce_streamversion", "ce_commandoffset",
			}, map[string]*huma.Schema{
				"ce_specversion": word("1.0"),
				"ce_source": word("The prefix of the topics and the aggregate type, such as " +
					"`/cqrsflow/order` or `/cqrsflow/tenants/acme/order`. With `ce_id`, it identifies the event."),
				"ce_id":      word("The stream ID, a slash and the version."),
				"ce_type":    word("The event's type."),
				"ce_subject": subject,
				"ce_transaction": word("If the command is a transaction: its type, a semicolon, and its " +
					"ce_subject. Its events are adjacent."),
				"content-type":     word("The encoding of the body."),
				"ce_dataschema":    word("The address of the body's schema, if there is a schema registry."),
				"ce_time":          at("When it happened."),
				"ce_recordedtime":  at("When it was appended."),
				"ce_streamversion": decimal("The event's version in the stream, from 1 and without gaps."),
				"ce_commandoffset": decimal(
					"Offset of its command, in the partition with the same number of the commands topic."),
				"ce_lastofcommand": {
					Type:        huma.TypeString,
					Enum:        []any{"1"},
					Description: "Present on the last event of a command.",
				},
				"ce_causationid":   word("The command ID."),
				"ce_correlationid": word("The correlation ID of the command."),
				"traceparent":      word("W3C trace context."),
				"cqrs-auth": word(
					"The sender of the command, if the signature was valid: `user:` or `service:` and the name."),
				"cqrs-variant":   word("The variant that decided the command, if one was assigned."),
				"cqrs-origin":    word("Set by reactors: the event with which their chain began."),
				"cqrs-reactions": decimal("How many reactors in a row led to it; absent if none did."),
				"cqrs-awaited":   awaited,
			}),
		"OutcomeHeaders": object("Headers of an outcome.",
			[]string{
				"ce_specversion", "ce_source", "ce_id", "ce_type", "content-type", "ce_recordedtime",
				"ce_commandoffset",
			}, map[string]*huma.Schema{
				"ce_specversion":   word("1.0"),
				"ce_source":        word("That of the events, and `/outcomes`."),
				"ce_id":            word("Partition and offset of the command."),
				"ce_type":          word(record.OutcomeType),
				"ce_subject":       subject,
				"content-type":     word(schemas.ContentTypeProtobuf),
				"ce_dataschema":    word("The address of the body's schema, if there is a schema registry."),
				"ce_recordedtime":  at("When it was appended."),
				"ce_streamversion": decimal("The stream's version after the command."),
				"ce_commandoffset": decimal(
					"Offset of the command, in the partition with the same number of the commands topic."),
				"ce_causationid":   word("The command ID."),
				"ce_correlationid": word("The correlation ID of the command."),
				"traceparent":      word("W3C trace context."),
				"cqrs-auth":        word("The sender of the command, if the signature was valid."),
				"cqrs-variant":     word("The variant that decided the command, if one was assigned."),
			}),
	}
}

// Topics names the topics of an aggregate type or a boundary.
type Topics struct {
	Type                       *aggregates.Type
	Commands, Events, Outcomes string
}
