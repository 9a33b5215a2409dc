package record

import (
	"bytes"
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// Format contains the optional settings for encoding a system's events and outcomes. It must not change while an
// Encoder uses it. Readers do not need a Format.
type Format struct {
	// Source replaces the prefix of the topics in ce_source: a URI without a slash at its end. Default "/<prefix>".
	Source string
	// Schemas maps type names to their schemas in a registry. Bodies of other types are written without a schema.
	Schemas map[string]Schema
	// Framed puts the schema's ID before the body instead of into a header.
	Framed bool
}

// Schema identifies the schema of a body in a schema registry. It contains the encoded ID and the URI of the schema.
type Schema struct{ id, uri []byte }

// NewSchema returns the schema with the given ID in the registry with the given base URL. The type of the body must be
// the first message in the schema.
func NewSchema(registry string, id int) Schema {
	// This is the encoding of Confluent's serializers: a zero byte, the ID, and the path to the message in the file.
	// The path 0 means the first message.
	return Schema{
		id:  append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), 0),
		uri: []byte(strings.TrimSuffix(registry, "/") + "/schemas/ids/" + strconv.Itoa(id)),
	}
}

// Framed is the content type of a protobuf body that is preceded by the ID of its schema.
const Framed = "application/protobuf; framing=confluent"

var framed = []byte(Framed)

// addBodyHeaders adds the content-type header and the schema headers, and returns the record's value.
func (e *Encoder) addBodyHeaders(typeName, mediaType string, data []byte) []byte {
	if data == nil {
		data = []byte{} // a null value would be a deletion on a compacted topic
	}

	if e.Format == nil || mediaType != Protobuf {
		e.add(hContentType, contentType(mediaType))
		return data
	}

	schema, ok := e.Format.Schemas[typeName]
	switch {
	case !ok:
		e.add(hContentType, protobuf)
		return data
	case e.Format.Framed:
		e.add(hContentType, framed)
		data, _ = e.Body(len(schema.id)+len(data), func(b []byte) ([]byte, error) {
			return append(append(b, schema.id...), data...), nil
		})
	default:
		e.add(hContentType, protobuf)
		e.add(hSchemaID, schema.id)
	}

	e.add(hDataSchema, schema.uri)
	return data
}

// unframe removes the schema ID from a framed value, so that later code sees only the message. It returns false if the
// content type declares a framing that the value does not have.
func unframe(rec *kgo.Record, typeHeader *kgo.RecordHeader) bool {
	if len(typeHeader.Value) != len(framed) || !bytes.Equal(typeHeader.Value, framed) {
		return true
	}

	const idBytes = 4
	rest, ok := bytes.CutPrefix(rec.Value, []byte{0})
	if !ok || len(rest) <= idBytes {
		return false
	}

	rest = rest[idBytes:]
	// The path to the message is a count followed by that many numbers. Skip it, because ce_type already names the
	// message.
	pathLength, size := binary.Varint(rest)
	for i := int64(0); size > 0 && i < pathLength; i++ {
		rest = rest[size:]
		_, size = binary.Varint(rest)
	}

	if size <= 0 {
		return false
	}

	rec.Value = rest[size:]
	typeHeader.Value = protobuf // so that parsing the record again gives the same result
	return true
}

// addEventSource adds the header ce_source of an event. Together, ce_source and ce_id must identify the event. So the
// source contains the tenant and the aggregate type, not the boundary: /<prefix>/tenants/<tenant>/<aggregate>.
func (e *Encoder) addEventSource(env *event.Envelope, topic string) {
	source := e.source(topic)
	if env.Boundary == "" && env.Tenant == "" {
		e.add(hSource, source)
		return
	}

	base := unsafeString(source[:bytes.LastIndexByte(source, '/')+1])
	if env.Tenant == "" {
		e.addJoined(hSource, base, env.Aggregate)
	} else {
		e.addJoined(hSource, base, "tenants/", env.Tenant, "/", env.Aggregate)
	}
}

// source returns ce_source for the records of a topic: /<prefix>/<aggregate>, followed by /outcomes for outcomes.
func (e *Encoder) source(topic string) []byte {
	if b, ok := e.sources[topic]; ok {
		return b
	}
	if e.sources == nil {
		e.sources = map[string][]byte{}
	}

	logName, kind := cutLast(topic)
	prefix, aggregate := cutLast(logName)
	uri := "/" + prefix
	if e.Format != nil && e.Format.Source != "" {
		uri = e.Format.Source
	}

	uri += "/" + aggregate
	if kind != "events" {
		uri += "/" + kind
	}

	e.sources[topic] = []byte(uri)
	return e.sources[topic]
}

// cutLast cuts a name at its last dot. A topic prefix can contain dots, but the names after it cannot.
func cutLast(name string) (before, last string) {
	i := max(strings.LastIndexByte(name, '.'), 0)
	return name[:i], strings.TrimPrefix(name[i:], ".")
}

// Unframe removes the schema ID that precedes the body in a Framed record. The Parse functions do the same, which means
// that they modify such a record. To avoid a data race, call Unframe before several goroutines parse the same record.
func Unframe(r *kgo.Record) {
	for i := range r.Headers {
		if h := &r.Headers[i]; h.Key == hContentType {
			unframe(r, h) // parsing reports a failure later
		}
	}
}
