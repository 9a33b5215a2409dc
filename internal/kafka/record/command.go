package record

import (
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// Command returns the record of a command for the given topic and partition. data must not change afterwards.
func (e *Encoder) Command(c *event.Command, topic string, partition int32, content string, data []byte) *kgo.Record {
	const maxHeaders = 21
	e.reserve(maxHeaders, 2*maxNumber+2*maxTime)
	from := len(e.headers.cur)
	e.addText(hID, c.ID)
	e.addText(hType, c.Type)
	e.add(hContentType, contentType(content))
	if !c.Time.IsZero() {
		e.addTime(hTime, c.Time)
	}
	if c.ExpectedVersion != nil {
		e.addNumber(hExpectedVersion, int64(*c.ExpectedVersion))
	}

	e.addText(hDeadline, c.Deadline)
	e.addText(hCausationID, c.CausationID)
	e.addText(hCorrelationID, c.CorrelationID)
	e.addText(hTraceParent, c.TraceParent)
	e.addText(hAuth, c.Auth)
	e.addText(hVariant, c.Variant)
	if c.Reactions > 0 {
		e.addNumber(hReactions, int64(c.Reactions))
	}

	e.addText(hOrigin, c.Origin)
	if c.Cause.Reactor != "" {
		e.addText(hCause, causeText(c.Cause))
	}
	if !c.After.IsZero() {
		e.addTime(hAfter, c.After)
	}
	if c.ReturnState {
		e.add(hReturn, returnState)
	}
	if c.Awaited {
		e.add(hAwaited, one)
	}
	if data == nil {
		data = []byte{} // a null value would be a deletion on a compacted topic
	}

	return e.record(topic, partition, c.Address(), data, from)
}

// ParseCommand reads a record from the commands topic of a log, which may be a boundary. It returns the command's
// metadata and content type. It ignores unknown headers, because other programs may add headers.
//
// Errors wrap event.ErrMalformed. After an error, the command still contains an ID and everything that could be read,
// so that an outcome can be written.
func ParseCommand(r *kgo.Record, log string, boundary bool, names *Names) (c event.Command, content string, err error) {
	// Only the first problem is reported, but parsing continues.
	malformed := func(header string, v []byte, want string) {
		if err == nil {
			err = fmt.Errorf("%w: header %s is %q; it must be %s", event.ErrMalformed, header, clip(v), want)
		}
	}
	content = JSON
	var subject []byte
	for i := range r.Headers {
		h := &r.Headers[i]
		switch h.Key {
		case hID:
			if event.CheckCommandID(unsafeString(h.Value)) != nil {
				malformed(hID, h.Value, "1 to 64 printable ASCII characters")
				continue
			}

			c.ID = string(h.Value)
		case hSubject:
			subject = h.Value
		case hType:
			if len(h.Value) > maxText {
				malformed(hType, h.Value, "a type's name, such as order.v1.PlaceOrder")
				continue
			}

			c.Type = names.intern(h.Value)
		case hContentType:
			if len(h.Value) > maxText {
				malformed(hContentType, h.Value, Protobuf+" or "+JSON)
				continue
			}

			if !unframe(r, h) {
				malformed(hContentType, h.Value, Protobuf+", because the value does not begin with the ID of a schema")
				continue
			}

			content = names.intern(h.Value)
		case hTime:
			t, parseErr := time.Parse(time.RFC3339Nano, unsafeString(h.Value))
			t = t.UTC()
			// Events store times in microseconds, so the time must not become zero when it is truncated.
			if parseErr != nil || t.Truncate(time.Microsecond).IsZero() || t.Year() < 1 || t.Year() > 9999 {
				malformed(hTime, h.Value, "an RFC 3339 time such as 1997-01-01T00:00:00Z")
				continue
			}

			c.Time = t
		case hExpectedVersion:
			v, ok := parseDigits(h.Value)
			if !ok {
				malformed(hExpectedVersion, h.Value, "a version, 0 or more")
				continue
			}

			c.ExpectedVersion = new(event.Version(v))
		case hCausationID, hCorrelationID, hTraceParent, hOrigin, hDeadline:
			if len(h.Value) > maxText {
				malformed(h.Key, h.Value, "at most 256 bytes")
				continue
			}

			switch h.Key {
			case hCausationID:
				c.CausationID = string(h.Value)
			case hCorrelationID:
				c.CorrelationID = string(h.Value)
			case hTraceParent:
				c.TraceParent = string(h.Value)
			case hOrigin:
				c.Origin = string(h.Value)
			case hDeadline:
				c.Deadline = string(h.Value)
			}
		case hCause:
			var ok bool
			c.Cause, ok = parseCause(h.Value)
			if !ok {
				malformed(hCause, h.Value, "left to reactors")
			}
		case hAfter:
			var ok bool
			c.After, ok = names.recordedTime(h.Value)
			if !ok {
				malformed(hAfter, h.Value, "left to reactors")
			}
		case hAuth:
			c.Auth = string(h.Value) // its length is checked when it is verified
		case hVariant:
			// An experiment must never make a command fail, so anything that is not an assignment counts as an unknown
			// variant. Overlong values are cut to a length that is still too long for an assignment.
			c.Variant = string(h.Value[:min(len(h.Value), event.MaxAssignment+1)])
		case hReactions:
			n, ok := parseDigits(h.Value)
			if !ok {
				malformed(hReactions, h.Value, "a number, 0 or more")
				continue
			}

			c.Reactions = int(n)
		case hReturn:
			c.ReturnState = unsafeString(h.Value) == "state"
		case hAwaited:
			c.Awaited = unsafeString(h.Value) == "1"
		case hSpecVersion:
			if unsafeString(h.Value) != "1.0" {
				malformed(hSpecVersion, h.Value, "1.0")
			}
		}
	}

	if c.ID == "" {
		c.ID = DefaultCommandID(r.Partition, r.Offset)
	}

	a, addressErr := addressOf(log, boundary, r.Key, subject, names)
	c.SendTo(a)
	if err != nil {
		return c, content, err
	}
	if addressErr != nil {
		return c, content, addressErr
	}

	if c.Type == "" {
		return c, content, fmt.Errorf(
			"%w: the header ce_type is missing; it must name the command, such as order.v1.PlaceOrder",
			event.ErrMalformed)
	}

	if r.Value == nil {
		return c, content, fmt.Errorf(
			"%w: the value is null; an empty command must have zero bytes", event.ErrMalformed)
	}

	return c, content, nil
}

// DefaultCommandID returns the ID of a command that was sent without an ID: "<partition>-<offset>".
func DefaultCommandID(partition int32, offset int64) string {
	b := make([]byte, 0, 24)
	b = strconv.AppendInt(b, int64(partition), 10)
	b = append(b, '-')
	return string(strconv.AppendInt(b, offset, 10))
}

// maxText is the maximum length, in bytes, of values that are copied from a command to its events and its outcome.
const maxText = 256

// clip shortens a value for an error message.
func clip(b []byte) string {
	const limit = 64
	if len(b) > limit {
		return string(b[:limit]) + "…"
	}

	return string(b)
}

// CommandType returns the type of a command without validating it. The result aliases the record.
func CommandType(r *kgo.Record) []byte { return header(r, hType) }
