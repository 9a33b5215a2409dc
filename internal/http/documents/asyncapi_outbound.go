package documents

import (
	"cmp"

	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/protofile"
)

// The names of the schemas that outbound topics share.
const (
	outboundKey        = "OutboundKey"
	outboundHeaders    = "OutboundHeaders"
	outboundRawHeaders = "OutboundRawHeaders"
)

const outboundDescription = "Read with the isolation level read_committed, to receive each record exactly once. " +
	"A record's partition is Kafka's murmur2 hash of its key."

// addOutboundChannel adds an outbound topic with its messages. The messages are listed under the channel's name,
// because the same type can also be an event, or have another encoding in another topic.
func (b *builder) addOutboundChannel(doc *asyncDocument, files *protofile.Files, topic api.OutboundTopic) {
	// No aggregate type has a dash in its name, so this name is not that of another channel.
	name := "outbound-" + topic.Name
	about := cmp.Or(topic.Description, "The outbound topic "+topic.Name+".") + "\n\n" + outboundDescription
	channel := doc.addChannel(name, topic.Topic, "send", about)
	add := func(message *asyncMessage) {
		message.Bindings.Kafka = asyncKafka{Key: asyncRef{SchemaPrefix + outboundKey}, BindingVersion: kafkaBinding}
		doc.Components.Messages[name+"."+message.Name] = message
		channel.Messages[message.Name] = asyncRef{asyncMessages + name + "." + message.Name}
	}

	for _, descriptor := range topic.Messages {
		add(b.outboundMessage(files, descriptor, topic.ContentType))
	}

	if topic.Tombstones {
		add(&asyncMessage{
			Name:        "tombstone",
			Summary:     "A record without a value. It deletes the earlier records with its key.",
			ContentType: "application/octet-stream",
			Headers:     asyncRef{SchemaPrefix + outboundRawHeaders},
			Payload:     map[string]string{"type": "null"},
		})
	}

	if topic.Raw {
		add(&asyncMessage{
			Name:        "raw",
			Summary:     "A record in a format that the application defines. See the description of the channel.",
			ContentType: "application/octet-stream",
			Headers:     asyncRef{SchemaPrefix + outboundRawHeaders},
			Payload:     &huma.Schema{Type: huma.TypeString, Format: "binary"},
		})
	}

	for schemaName, schema := range outboundSchemas() {
		doc.Components.Schemas[schemaName] = schema
	}
}

// outboundMessage describes a CloudEvent of an outbound topic.
func (b *builder) outboundMessage(
	files *protofile.Files,
	descriptor protoreflect.MessageDescriptor,
	contentType string,
) *asyncMessage {
	name := string(descriptor.FullName())
	if contentType == codec.ContentTypeProtobuf {
		return asyncRecord(files, descriptor, b.comments[name], outboundHeaders, nil)
	}

	// The .proto file is left out, because this JSON is not quite that of protobuf (see codec.JSON).
	return &asyncMessage{
		Name:        name,
		Summary:     b.comments[name],
		ContentType: contentType,
		Headers:     asyncRef{SchemaPrefix + outboundHeaders},
		Payload:     b.message(descriptor, received),
	}
}

// outboundSchemas describes the keys and headers of docs/format/outbound.md.
func outboundSchemas() map[string]*huma.Schema {
	text := func(about string) *huma.Schema { return &huma.Schema{Type: huma.TypeString, Description: about} }
	traceParent := text("W3C trace context.")
	return map[string]*huma.Schema{
		outboundKey: text("The key that the application has chosen. It can be null."),
		outboundRawHeaders: {
			Type:       huma.TypeObject,
			Properties: map[string]*huma.Schema{"traceparent": traceParent},
		},
		outboundHeaders: {
			Type:        huma.TypeObject,
			Description: "Headers of a CloudEvent in an outbound topic.",
			Required:    []string{"ce_specversion", "ce_source", "ce_id", "ce_type", "ce_time", "content-type"},
			Properties: map[string]*huma.Schema{
				"ce_specversion": text("1.0"),
				"ce_source":      text("The publisher."),
				"ce_id": text("Identifies the record. If a record is repeated after a backup was restored, it has " +
					"the same ID."),
				"ce_type":      text("The name of the message."),
				"ce_time":      {Type: huma.TypeString, Format: "date-time", Description: "When the change happened."},
				"ce_tenant":    text("The tenant of the event, if it has one."),
				"content-type": text("The encoding of the value."),
				"traceparent":  traceParent,
			},
		},
	}
}
