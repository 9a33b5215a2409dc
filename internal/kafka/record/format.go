package record

import (
	"bytes"
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// Format is what a system's events and outcomes have in addition to the default. It must not change while an Encoder
// uses it. Readers need none.
type Format struct {
	// Source replaces the prefix of the topics in ce_source: a URI without a slash at its end. Default "/<prefix>".
	Source string
	// Schemas are the schemas of bodies in a registry, by the name of the type. Bodies of other types have none.
	Schemas map[string]Schema
	// Framed puts the schema's ID before the body instead of into a header.
	Framed bool
}

// Schema is the schema of a body in a registry.
type Schema struct{ id, uri []byte }

// NewSchema returns the schema with this ID in the registry with this base URL. The type of the body is the first
// message in it.
func NewSchema(registry string, id int) Schema {
	// As Confluent's serializers write it: 0, the ID, and the path to the message in the file, of which 0 is the first.
	return Schema{
		id:  append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), 0),
		uri: []byte(strings.TrimSuffix(registry, "/") + "/schemas/ids/" + strconv.Itoa(id)),
	}
}

// Framed is the content type of a protobuf body that follows the ID of its schema.
const Framed = "application/protobuf; framing=confluent"

var framed = []byte(Framed)

// addBodyHeaders adds the headers content-type and those of the schema, and returns the value for the body.
func (e *Encoder) addBodyHeaders(typ, content string, data []byte) []byte {
	if data == nil {
		data = []byte{} // a null value would be a deletion on a compacted topic
	}

	if e.Format == nil || content != Protobuf {
		e.add(hContentType, contentType(content))
		return data
	}

	s, ok := e.Format.Schemas[typ]
	switch {
	case !ok:
		e.add(hContentType, protobuf)
		return data
	case e.Format.Framed:
		e.add(hContentType, framed)
		data, _ = e.Body(len(s.id)+len(data), func(b []byte) ([]byte, error) {
			return append(append(b, s.id...), data...), nil
		})
	default:
		e.add(hContentType, protobuf)
		e.add(hSchemaID, s.id)
	}

	e.add(hDataSchema, s.uri)
	return data
}

// unframe removes the ID of the schema from a record's value, so that everything behind it sees the message alone. It
// reports whether the value has one if its content type says so.
func unframe(r *kgo.Record, content *kgo.RecordHeader) bool {
	if len(content.Value) != len(framed) || !bytes.Equal(content.Value, framed) {
		return true
	}

	rest, ok := bytes.CutPrefix(r.Value, []byte{0})
	if !ok || len(rest) < 5 {
		return false
	}

	rest = rest[4:]
	// The path to the message is a list of numbers: how many there are, and each of them. ce_type already names the
	// message.
	steps, n := binary.Varint(rest)
	for i := int64(0); n > 0 && i < steps; i++ {
		rest = rest[n:]
		_, n = binary.Varint(rest)
	}

	if n <= 0 {
		return false
	}

	r.Value, content.Value = rest[n:], protobuf // reading the record again finds the same
	return true
}

// addEventSource adds ce_source of an event, which identifies it together with ce_id. So it has the aggregate type, not
// the boundary, and the tenant: /<prefix>/tenants/<tenant>/<aggregate>.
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

// source returns ce_source for the records of a topic: /<prefix>/<aggregate>, and for outcomes /outcomes after it.
func (e *Encoder) source(topic string) []byte {
	if b, ok := e.sources[topic]; ok {
		return b
	}
	if e.sources == nil {
		e.sources = map[string][]byte{}
	}

	system, kind := cutLast(topic)
	prefix, aggregate := cutLast(system)
	s := "/" + prefix
	if e.Format != nil && e.Format.Source != "" {
		s = e.Format.Source
	}

	s += "/" + aggregate
	if kind != "events" {
		s += "/" + kind
	}

	e.sources[topic] = []byte(s)
	return e.sources[topic]
}

// cutLast cuts a name at its last dot. A prefix can have dots, the names after it cannot.
func cutLast(name string) (before, last string) {
	i := max(strings.LastIndexByte(name, '.'), 0)
	return name[:i], strings.TrimPrefix(name[i:], ".")
}

// Unframe removes the framing of a schema registry from a record's value, which parsing would do otherwise. After that,
// parsing does not modify the record, so that goroutines can share it.
func Unframe(r *kgo.Record) {
	for i := range r.Headers {
		if h := &r.Headers[i]; h.Key == hContentType {
			unframe(r, h) // if it fails, parsing does, too
		}
	}
}
