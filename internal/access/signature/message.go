package signature

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Message contains the parts of a command that its signature covers, in addition to the principal. These are the parts
// that affect the decision, and the metadata. The values must match the published record, because the verifier reads
// them from the record.
type Message struct {
	// Topic is the name of the commands topic. It names the system's prefix, and the aggregate type or its boundary.
	// Several systems can share a key, and several aggregate types can handle one type of command.
	Topic     string
	CommandID string
	// Type is the full protobuf name of the body, such as "order.v1.PlaceOrder".
	Type string
	// Stream includes the tenant, so a command cannot be moved to another tenant.
	Stream event.StreamKey
	// ContentType is the encoding of the body.
	ContentType string
	// Time is the command's time, or zero if the record has none. It is signed with nanosecond precision, and its time
	// zone is ignored.
	Time time.Time
	// ExpectedVersion is nil if any version is accepted.
	ExpectedVersion *event.Version
	// Variant is the assignment to a variant of an experiment, or empty.
	Variant string
	// Origin is wire.Command.Origin. It is empty unless a reactor or a subscriber sends the command.
	Origin string
	// Deadline is wire.Command.Deadline. It is set only in scheduled commands (see cqrsflow.Deadline).
	Deadline string
	// Metadata is the text form of wire.Command.Metadata.
	Metadata string
	// Prepared is wire.Command.Prepared.
	Prepared string
	// Cause, After, SourceTime and Replay are the fields of wire.Command that describe what has caused the command of
	// a consumer. The times are signed with microsecond precision.
	Cause             wire.Cause
	After, SourceTime time.Time
	ReadAgain         bool
	// Body is the record's value. Only its SHA-256 is signed.
	Body []byte
}

// MessageOf returns the signed parts of a command, for signing or for verification. An empty content type means
// application/json.
func MessageOf(topic string, c *wire.Command, contentType string, body []byte) Message {
	contentType = cmp.Or(contentType, "application/json")
	return Message{
		Topic: topic, CommandID: c.ID, Type: c.Type, Stream: c.Address().Key(), ContentType: contentType, Time: c.Time,
		ExpectedVersion: c.ExpectedVersion, Variant: c.Variant, Origin: c.Origin, Deadline: c.Deadline,
		Metadata: c.Metadata.String(), Prepared: c.Prepared, Body: body,
		Cause: c.Cause, After: c.After, SourceTime: c.SourceTime, ReadAgain: c.ReadAgain,
	}
}

// signedFor is the prefix of the signed bytes of a command. It ensures that a signature that was made for another
// purpose with the same key is never valid for a command.
const signedFor = "cqrsflow principal v1\n"

// appendSigned appends the input of the HMAC to b. Each string is preceded by its length, each list is preceded by its
// count, and numbers have a fixed width. Different values therefore never produce the same bytes. See
// docs/format/principal.md for the layout.
func appendSigned(b []byte, m *Message, p *principal.Principal, keyID string, expires int64) []byte {
	body := sha256.Sum256(m.Body)
	b = append(b, signedFor...)
	b = appendText(b, keyID)
	b = binary.BigEndian.AppendUint64(b, uint64(expires))
	b = appendPrincipal(b, p)
	b = appendText(b, m.Topic)
	b = appendText(b, m.CommandID)
	b = appendText(b, m.Type)
	b = appendText(b, string(m.Stream))
	b = appendText(b, m.ContentType)
	b = appendTime(b, m.Time)
	expected := event.Version(-1)
	if m.ExpectedVersion != nil {
		expected = *m.ExpectedVersion
	}

	b = binary.BigEndian.AppendUint64(b, uint64(expected))
	b = appendText(b, m.Variant)
	b = appendText(b, m.Origin)

	// Empty texts at the end are omitted, so that a new optional text changes no existing signature. This is
	// unambiguous, because only the hash follows, and its length is fixed.
	optional := []string{
		m.Deadline, m.Metadata, m.Prepared,
		m.Cause.String(), microsText(m.After), microsText(m.SourceTime), flagText(m.ReadAgain),
	}
	for len(optional) > 0 && optional[len(optional)-1] == "" {
		optional = optional[:len(optional)-1]
	}

	for _, text := range optional {
		b = appendText(b, text)
	}

	return append(b, body[:]...)
}

func appendPrincipal(b []byte, p *principal.Principal) []byte {
	b = appendText(b, string(p.Kind))
	if p.Tenant == "" {
		b = appendText(b, p.ID)
	} else {
		b = appendText(b, p.Tenant+"/"+p.ID) // unambiguous, because neither part can contain a slash
	}

	b = appendText(b, p.Session)
	b = binary.BigEndian.AppendUint32(b, uint32(len(p.Roles)))
	for _, r := range p.Roles {
		b = appendText(b, r)
	}

	return b
}

func appendText(b []byte, s string) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(s)))
	return append(b, s...)
}

// appendTime writes 0 for the zero time, otherwise 1, the seconds since 1970 and the nanoseconds. A single number of
// nanoseconds would not cover the years 1 to 9999.
func appendTime(b []byte, t time.Time) []byte {
	if t.IsZero() {
		return append(b, 0)
	}

	b = append(b, 1)
	b = binary.BigEndian.AppendUint64(b, uint64(t.Unix()))
	return binary.BigEndian.AppendUint32(b, uint32(t.Nanosecond()))
}

// microsText returns a time as microseconds since 1970, rounded down. It is empty for the zero time.
func microsText(t time.Time) string {
	if t.IsZero() {
		return ""
	}

	return strconv.FormatInt(t.UnixMicro(), 10)
}

// flagText returns the value of a header that is either "true" or absent.
func flagText(isSet bool) string {
	if isSet {
		return "true"
	}

	return ""
}
