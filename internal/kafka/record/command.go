package record

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/kafka/commandbatch"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Command returns the record of a command for the given topic and partition. data must not change afterwards.
func (e *Encoder) Command(
	command *wire.Command,
	topic string,
	partition int32,
	mediaType string,
	data []byte,
) *kgo.Record {
	const maxHeaders = 26
	e.reserve(maxHeaders, 2*maxNumber+2*maxTime)
	firstHeader := len(e.headers.cur)
	e.addText(hID, command.ID)
	e.addText(hType, command.Type)
	e.add(hContentType, contentType(mediaType))
	if !command.Time.IsZero() {
		e.addTime(hTime, command.Time)
	}
	if command.ExpectedVersion != nil {
		e.addNumber(hExpectedVersion, int64(*command.ExpectedVersion))
	}

	e.addText(hDeadline, command.Deadline)
	e.addText(hCausationID, command.CausationID)
	e.addText(hCorrelationID, command.CorrelationID)
	e.addText(hTraceParent, command.TraceParent)
	e.addText(hMetadata, command.Metadata.String())
	e.addText(hPrepared, command.Prepared)
	e.addText(hPolicies, command.Policies)
	if command.Auth != "" {
		e.addText(hAuth, command.Auth)
	} else if !command.OmitsAuth {
		e.addText(hAuth, anonymousAuth)
	}

	e.addText(hVariant, command.Variant)
	if command.Reactions > 0 {
		e.addNumber(hReactions, int64(command.Reactions))
	}

	e.addText(hOrigin, command.Origin)
	if command.Cause.Reactor != "" {
		e.addText(hCause, command.Cause.String())
	}
	if !command.After.IsZero() {
		e.addTime(hAfter, command.After)
	}
	if !command.SourceTime.IsZero() {
		e.addTime(hSourceTime, command.SourceTime)
	}
	if command.ReadAgain {
		e.addText(hReadAgain, "true")
	}
	if command.ReturnState && command.AllStates {
		e.add(hReturn, returnAllStates)
	} else if command.ReturnState {
		e.add(hReturn, returnState)
	}
	if command.Awaited {
		e.add(hAwaited, one)
		e.addText(hAwaitedEvents, strings.Join(command.AwaitedEvents, ","))
	}
	if data == nil {
		data = []byte{} // a null value would be a deletion on a compacted topic
	}

	return e.record(topic, partition, command.Address(), command.Keyed, data, firstHeader)
}

// ParseCommand reads a record from the commands topic of the named log. isBoundary is true if the log belongs to a
// boundary. It returns the command and its body's content type. It ignores unknown headers, because other programs may
// add headers.
//
// Errors wrap event.ErrMalformed. After an error, the command still contains an ID and everything that could be read,
// so that an outcome can be written.
func ParseCommand(
	rec *kgo.Record,
	logName string,
	isBoundary bool,
	names *Names,
) (command wire.Command, mediaType string, err error) {
	// Only the first problem is reported, but parsing continues.
	malformed := func(header string, value []byte, want string) {
		if err == nil {
			err = fmt.Errorf("%w: header %s is %q; it must be %s", event.ErrMalformed,
				header, bounded.Clip(value), want)
		}
	}
	if len(rec.Headers) > commandbatch.MaxHeaders {
		err = fmt.Errorf("%w: %s", event.ErrMalformed, commandbatch.TooManyHeaders(len(rec.Headers)))
	}

	mediaType = JSON
	command.OmitsAuth = true
	var subject []byte
	for i := range rec.Headers {
		hdr := &rec.Headers[i]
		switch hdr.Key {
		case hID:
			if wire.CheckCommandID(unsafeString(hdr.Value)) != nil {
				malformed(hID, hdr.Value, "1 to 64 printable ASCII characters")
				continue
			}

			command.ID = string(hdr.Value)
		case hSubject:
			subject = hdr.Value
		case hType:
			if len(hdr.Value) > maxText {
				malformed(hType, hdr.Value, "a type's name, such as order.v1.PlaceOrder")
				continue
			}

			command.Type = names.intern(hdr.Value)
		case hContentType:
			if len(hdr.Value) > maxText {
				malformed(hContentType, hdr.Value, Protobuf+" or "+JSON)
				continue
			}

			if !unframe(rec, hdr) {
				malformed(hContentType, hdr.Value,
					Protobuf+", because the value does not begin with the ID of a schema")
				continue
			}

			mediaType = names.intern(hdr.Value)
		case hTime:
			parsed, parseErr := time.Parse(time.RFC3339Nano, unsafeString(hdr.Value))
			parsed = parsed.UTC()
			// Events store times in microseconds, so the time must not become zero when it is truncated.
			if parseErr != nil || parsed.Truncate(time.Microsecond).IsZero() || parsed.Year() < 1 ||
				parsed.Year() > 9999 {
				malformed(hTime, hdr.Value,
					"an RFC 3339 time such as 1997-01-01T00:00:00Z, between the years 1 and 9999; CloudEvents "+
						"allows no plain date, so append T00:00:00Z to one")
				continue
			}

			command.Time = parsed
		case hExpectedVersion:
			value, ok := parseDigits(hdr.Value)
			if !ok {
				malformed(hExpectedVersion, hdr.Value, "a version, 0 or more")
				continue
			}

			command.ExpectedVersion = new(event.Version(value))
		case hCausationID, hCorrelationID, hTraceParent, hOrigin, hDeadline, hPrepared, hPolicies:
			if len(hdr.Value) > maxText {
				malformed(hdr.Key, hdr.Value, "at most 256 bytes")
				continue
			}

			switch hdr.Key {
			case hCausationID:
				command.CausationID = string(hdr.Value)
			case hCorrelationID:
				command.CorrelationID = string(hdr.Value)
			case hTraceParent:
				command.TraceParent = string(hdr.Value)
			case hOrigin:
				command.Origin = string(hdr.Value)
			case hDeadline:
				command.Deadline = string(hdr.Value)
			case hPrepared:
				command.Prepared = string(hdr.Value)
			case hPolicies:
				command.Policies = names.intern(hdr.Value)
			}
		case hMetadata:
			var metadataErr error
			command.Metadata, metadataErr = wire.ParseMetadata(string(hdr.Value))
			if metadataErr != nil {
				reason := strings.TrimPrefix(metadataErr.Error(), event.ErrInvalid.Error()+": ")
				malformed(hMetadata, hdr.Value, "valid, but "+reason)
			}
		case hCause:
			var ok bool
			command.Cause, ok = parseCause(hdr.Value)
			if !ok {
				malformed(hCause, hdr.Value, "left to reactors")
			}
		case hAfter:
			var ok bool
			command.After, ok = names.recordedTime(hdr.Value)
			if !ok {
				malformed(hAfter, hdr.Value, "left to reactors")
			}
		case hSourceTime:
			var ok bool
			command.SourceTime, ok = names.effectiveTime(hdr.Value)
			if !ok {
				malformed(hSourceTime, hdr.Value, "left to cqrsflow")
			}
		case hReadAgain:
			command.ReadAgain = len(hdr.Value) > 0
		case hAuth:
			command.OmitsAuth = false
			if len(hdr.Value) == 0 {
				malformed(hAuth, hdr.Value, "a signature; remove it from a record that is not signed")
			} else if unsafeString(hdr.Value) != anonymousAuth {
				command.Auth = string(hdr.Value) // its length is checked when it is verified
			}
		case hVariant:
			// An experiment must never make a command fail, so an invalid value is not an error, and later counts as an
			// unknown variant. An overlong value is cut to one byte more than the limit, so that it stays invalid.
			command.Variant = string(hdr.Value[:min(len(hdr.Value), wire.MaxAssignment+1)])
		case hReactions:
			n, ok := parseDigits(hdr.Value)
			if !ok {
				malformed(hReactions, hdr.Value, "a number, 0 or more")
				continue
			}

			command.Reactions = int(n)
		case hReturn:
			command.AllStates = unsafeString(hdr.Value) == "all-states"
			command.ReturnState = command.AllStates || unsafeString(hdr.Value) == "state"
		case hAwaited:
			command.Awaited = unsafeString(hdr.Value) == "1"
		case hAwaitedEvents:
			if len(hdr.Value) <= maxAwaitedEvents { // without the list, the outcome only has more states
				command.AwaitedEvents = strings.Split(string(hdr.Value), ",")
			}
		case commandbatch.RefusalHeader:
			err = fmt.Errorf("%w: %.256s", event.ErrMalformed, hdr.Value)
		case hSpecVersion:
			if unsafeString(hdr.Value) != "1.0" {
				malformed(hSpecVersion, hdr.Value, "1.0")
			}
		case "ce-id", "ce-type", "ce-time", "ce-expectedversion":
			// These are the names in HTTP. Ignoring one would silently change the meaning of the command.
			if name := strings.Replace(hdr.Key, "-", "_", 1); header(rec, name) == nil {
				malformed(hdr.Key, hdr.Value, "named "+name+" in Kafka")
			}
		}
	}

	if command.ID == "" {
		command.ID = DefaultCommandID(rec.Partition, rec.Offset)
	}

	address, addressErr := addressOf(logName, isBoundary, rec.Key, subject, names)
	isKeyed := isBoundary && bytes.ContainsRune(rec.Key, '/')
	command.SendTo(address, isKeyed)
	if err != nil {
		return command, mediaType, err
	}
	if command.Type == "" && isStructured(mediaType, rec.Value) {
		return command, mediaType, fmt.Errorf("%w: the record is a CloudEvent in structured mode; send it in binary "+
			"mode, with the attributes as headers such as ce_type, and only the data as the value", event.ErrMalformed)
	}
	if len(rec.Key) == 0 {
		return command, mediaType, missingKeyError(isBoundary)
	}
	if addressErr != nil && !isBoundary {
		return command, mediaType, fmt.Errorf("%w; correct the record's key", addressErr)
	}
	if addressErr != nil {
		return command, mediaType, addressErr
	}

	if command.Type == "" {
		return command, mediaType, fmt.Errorf(
			"%w: the header ce_type is missing; it must name the command, such as order.v1.PlaceOrder",
			event.ErrMalformed)
	}

	if rec.Value == nil {
		return command, mediaType, fmt.Errorf(
			"%w: the value is null; send {} or zero bytes for a command without fields", event.ErrMalformed)
	}

	return command, mediaType, nil
}

// missingKeyError returns the error for a command without a record key.
func missingKeyError(isBoundary bool) error {
	want := "the ID of the stream, such as o-1, or with a tenant acme/o-1"
	if isBoundary {
		want = "the tenant, or " + wire.NoTenant + " without tenants"
	}

	return fmt.Errorf("%w: the record has no key; it must be %s (CloudEvents SDKs take it from the attribute "+
		"partitionkey)", event.ErrMalformed, want)
}

// isStructured reports whether a value looks like a CloudEvent in structured mode. Some SDKs do not set the content
// type that the specification requires for this mode.
func isStructured(mediaType string, value []byte) bool {
	return strings.HasPrefix(mediaType, "application/cloudevents") || bytes.Contains(value, []byte(`"specversion"`))
}

// EncodingAdvice returns the probable reason why the value of a command cannot be decoded as its content type, with the
// remedy. It returns "" if the value seems to have the right encoding.
func EncodingAdvice(mediaType string, value []byte) string {
	isJSON, err := codec.IsJSON(mediaType)
	if err != nil || len(value) == 0 {
		return ""
	}

	looksLikeJSON := bytes.HasPrefix(bytes.TrimSpace(value), []byte("{"))
	switch {
	case value[0] == 0:
		return "the value seems to begin with the ID of a schema (Confluent's wire format); for protobuf, set the " +
			"header content-type to " + Framed + ", and for JSON, use a serializer without a schema registry"
	case isJSON && !looksLikeJSON:
		return "the value must be a JSON object; for binary protobuf, set the header content-type to " + Protobuf
	case !isJSON && looksLikeJSON:
		return "the value seems to be JSON; set the header content-type to " + JSON
	default:
		return ""
	}
}

// HasCommandID reports whether the sender of a command has chosen its ID. Otherwise it has the DefaultCommandID.
func HasCommandID(rec *kgo.Record) bool { return len(header(rec, hID)) > 0 }

// DefaultCommandID returns the ID of a command that was sent without an ID: "<partition>-<offset>".
func DefaultCommandID(partition int32, offset int64) string {
	b := make([]byte, 0, 24)
	b = strconv.AppendInt(b, int64(partition), 10)
	b = append(b, '-')
	return string(strconv.AppendInt(b, offset, 10))
}

// anonymousAuth is the header cqrs-auth of a command that the application publishes without a signature, for example
// for an HTTP request without a token. It needs no proof, because it only gives up the rights of a trusted topic.
const anonymousAuth = "anonymous"

// maxText is the maximum length, in bytes, of values that are copied from a command to its events and its outcome.
const maxText = 256

// maxAwaitedEvents is the length, in bytes, above which a list of awaited events is ignored.
const maxAwaitedEvents = 1024

// CommandType returns the type of a command without validating it. The result aliases the record.
func CommandType(r *kgo.Record) []byte { return header(r, hType) }
