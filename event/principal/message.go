package principal

import (
	"crypto/sha256"
	"encoding/binary"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Message is what a decision depends on apart from the principal, and what the signature therefore covers. Its fields
// are those of the published record; a verifier takes them from the record.
type Message struct {
	CommandID string
	// Type is the wire name of the body, such as "order.v1.PlaceOrder". It names the aggregate type, too.
	Type string
	// Stream includes the tenant, so a command cannot be moved to another one.
	Stream event.StreamKey
	// ContentType is the encoding of the body.
	ContentType string
	// Time is when it happened, to the nanosecond, in any time zone; zero if the record does not specify it.
	Time time.Time
	// ExpectedVersion is nil if any version is accepted.
	ExpectedVersion *event.Version
	// Variant is the variant of an experiment; empty for none.
	Variant string
	// Origin is that of a reactor's command; empty for others.
	Origin string
	// Deadline is the field that must be due; empty unless a deadline sends the command.
	Deadline string
	// Body is the record's value. Only its SHA-256 is signed.
	Body []byte
}

// MessageOf returns what is signed for a command, whether it is about to be published or has been read. The default
// content type is application/json.
func MessageOf(c *event.Command, contentType string, body []byte) Message {
	if contentType == "" {
		contentType = "application/json"
	}

	return Message{
		CommandID: c.ID, Type: c.Type, Stream: c.Address().Key(), ContentType: contentType, Time: c.Time,
		ExpectedVersion: c.ExpectedVersion, Variant: c.Variant, Origin: c.Origin, Deadline: c.Deadline, Body: body,
	}
}

// signedFor is the prefix of what is signed. It keeps other uses of the same key from signing the same bytes.
const signedFor = "cqrsflow principal v1\n"

// appendSigned appends the input of the HMAC. Texts are preceded by their length, lists by their count, and numbers
// have a fixed width, so two different sets of values never give the same bytes. docs/format/principal.md has the
// layout.
func appendSigned(b []byte, m *Message, p *Principal, keyID string, expires int64) []byte {
	body := sha256.Sum256(m.Body)
	b = append(b, signedFor...)
	b = appendText(b, keyID)
	b = binary.BigEndian.AppendUint64(b, uint64(expires))
	b = appendPrincipal(b, p)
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
	if m.Deadline != "" { // unambiguous, because only the hash follows, and its length is fixed
		b = appendText(b, m.Deadline)
	}

	return append(b, body[:]...)
}

func appendPrincipal(b []byte, p *Principal) []byte {
	b = appendText(b, string(p.Kind))
	if p.Tenant == "" {
		b = appendText(b, p.ID)
	} else {
		b = appendText(b, p.Tenant+"/"+p.ID) // neither can have a slash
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
