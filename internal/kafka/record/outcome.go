package record

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// The protobuf field numbers of cqrsflow.v1.Outcome and of its nested messages.
const (
	outcomeKindNum             = 1
	outcomeCodeNum             = 2
	outcomeMessageNum          = 3
	outcomeFieldsNum           = 4
	outcomeVersionNum          = 5
	outcomeEventsNum           = 6
	outcomePositionNum         = 7
	outcomeReplayedNum         = 8
	outcomeStateNum            = 9
	outcomeDigestNum           = 10
	outcomeCommandNum          = 11
	outcomeBodiesNum           = 12
	outcomeSignatureNum        = 13
	outcomeDeadLetteredNum     = 14
	outcomeStreamsNum          = 15
	outcomeUnverifiedNum       = 16
	outcomeReceivedNum         = 19
	outcomeRestrictedNum       = 20
	outcomeServiceNum          = 21
	outcomeReactorNum          = 22
	outcomeTenantUnverifiedNum = 23
	outcomeUncomparedNum       = 24
	outcomeOriginalPositionNum = 25
	outcomeDefaultVariantsNum  = 26

	fieldErrorFieldNum   = 1
	fieldErrorMessageNum = 2

	eventRefTypeNum      = 1
	eventRefVersionNum   = 2
	eventRefAggregateNum = 3
	eventRefStreamNum    = 4

	bodyContentTypeNum = 1
	bodyDataNum        = 2

	streamStateAggregateNum = 1
	streamStateStreamNum    = 2
	streamStateVersionNum   = 3
	streamStateStateNum     = 4
)

// Outcome returns the record of an outcome for the given topic.
func (e *Encoder) Outcome(outcome *wire.Outcome, topic string) *kgo.Record {
	const maxHeaders = 19
	e.reserve(maxHeaders, 4*maxNumber+maxTime)
	firstHeader := len(e.headers.cur)
	e.add(hSpecVersion, specVersion)
	e.add(hSource, e.source(topic))
	idStart := len(e.bytes.cur)
	e.bytes.cur = strconv.AppendInt(e.bytes.cur, int64(outcome.Partition), 10)
	e.bytes.cur = append(e.bytes.cur, '-')
	e.bytes.cur = strconv.AppendInt(e.bytes.cur, outcome.CommandOffset, 10)
	e.addAppended(hID, idStart)
	e.add(hType, outcomeType)
	e.addTime(hRecordedTime, outcome.RecordedTime)
	e.addNumber(hStreamVersion, int64(outcome.Version))
	e.addNumber(hCommandOffset, outcome.CommandOffset)
	e.addText(hOutcome, outcome.Kind.String())
	e.addText(hCode, outcome.Code)
	e.addText(hCausationID, outcome.CommandID)
	e.addText(hCorrelationID, outcome.CorrelationID)
	e.addText(hTraceParent, outcome.TraceParent)
	e.addText(hAuth, outcome.Principal)
	e.addText(hVariant, outcome.Variant)
	e.addText(hOrigin, outcome.Origin)

	body, _ := e.Body(estimateOutcomeSize(outcome), func(b []byte) ([]byte, error) {
		return appendOutcome(b, outcome), nil
	})
	value := e.addBodyHeaders(OutcomeType, Protobuf, body)
	return e.record(topic, outcome.Partition, outcome.Address(), e.KeyedLogs[outcome.Boundary], value, firstHeader)
}

// estimateOutcomeSize returns the approximate size of an encoded outcome in bytes. The constants allow for tags,
// lengths and numbers.
func estimateOutcomeSize(outcome *wire.Outcome) int {
	size := 64 + len(outcome.Code) + len(outcome.Message) + len(outcome.State) + len(outcome.Digest) +
		len(outcome.Command) + len(outcome.Signature) + len(outcome.Service) + len(outcome.Reactor) +
		len(outcome.DefaultVariants)
	for _, f := range outcome.Fields {
		size += len(f.Field) + len(f.Message) + 12
	}

	for _, ref := range outcome.Events {
		size += len(ref.Type) + len(ref.Aggregate) + len(ref.Stream) + 20
	}

	for _, s := range outcome.Streams {
		size += len(s.Aggregate) + len(s.Stream) + len(s.State) + 24
	}

	for _, body := range outcome.Bodies {
		size += len(body.ContentType) + len(body.Data) + 16
	}

	return size
}

// appendOutcome appends the protobuf encoding of cqrsflow.v1.Outcome. The encoder is written by hand for speed, because
// every command has an outcome. A test compares it with the generated code.
func appendOutcome(buf []byte, outcome *wire.Outcome) []byte {
	buf = appendNumber(buf, outcomeKindNum, int64(outcome.Kind))
	buf = appendString(buf, outcomeCodeNum, outcome.Code)
	buf = appendString(buf, outcomeMessageNum, outcome.Message)

	var scratch [64]byte // nested messages that fit need no allocation
	for _, fieldErr := range outcome.Fields {
		nested := appendString(scratch[:0], fieldErrorFieldNum, fieldErr.Field)
		nested = appendString(nested, fieldErrorMessageNum, fieldErr.Message)
		buf = appendBytes(buf, outcomeFieldsNum, nested)
	}

	buf = appendNumber(buf, outcomeVersionNum, int64(outcome.Version))
	for _, ref := range outcome.Events {
		nested := appendString(scratch[:0], eventRefTypeNum, ref.Type)
		nested = appendNumber(nested, eventRefVersionNum, int64(ref.Version))
		nested = appendString(nested, eventRefAggregateNum, ref.Aggregate)
		nested = appendString(nested, eventRefStreamNum, string(ref.Stream))
		buf = appendBytes(buf, outcomeEventsNum, nested)
	}

	buf = appendBytes(buf, outcomePositionNum, outcome.Position.Append(scratch[:0]))
	if outcome.Replayed {
		buf = appendNumber(buf, outcomeReplayedNum, 1)
	}

	buf = appendOptionalBytes(buf, outcomeStateNum, outcome.State)
	buf = appendBytes(buf, outcomeDigestNum, outcome.Digest)
	buf = appendString(buf, outcomeCommandNum, outcome.Command)
	for _, body := range outcome.Bodies {
		nested := appendString(scratch[:0], bodyContentTypeNum, body.ContentType)
		nested = appendBytes(nested, bodyDataNum, body.Data)
		buf = appendBytes(buf, outcomeBodiesNum, nested)
	}

	buf = appendBytes(buf, outcomeSignatureNum, outcome.Signature)
	if outcome.DeadLettered {
		buf = appendNumber(buf, outcomeDeadLetteredNum, 1)
	}

	for _, stream := range outcome.Streams {
		nested := appendString(scratch[:0], streamStateAggregateNum, stream.Aggregate)
		nested = appendString(nested, streamStateStreamNum, string(stream.Stream))
		nested = appendNumber(nested, streamStateVersionNum, int64(stream.Version))
		nested = appendOptionalBytes(nested, streamStateStateNum, stream.State)
		buf = appendBytes(buf, outcomeStreamsNum, nested)
	}

	if outcome.Unverified {
		buf = appendNumber(buf, outcomeUnverifiedNum, 1)
	}

	if !outcome.Received.IsZero() {
		buf = appendNumber(buf, outcomeReceivedNum, outcome.Received.UnixMicro())
	}

	if outcome.Restricted {
		buf = appendNumber(buf, outcomeRestrictedNum, 1)
	}

	buf = appendString(buf, outcomeServiceNum, outcome.Service)
	buf = appendString(buf, outcomeReactorNum, outcome.Reactor)
	if outcome.TenantUnverified {
		buf = appendNumber(buf, outcomeTenantUnverifiedNum, 1)
	}
	if outcome.Uncompared {
		buf = appendNumber(buf, outcomeUncomparedNum, 1)
	}

	buf = appendBytes(buf, outcomeOriginalPositionNum, outcome.OriginalPosition.Append(scratch[:0]))
	return appendString(buf, outcomeDefaultVariantsNum, string(outcome.DefaultVariants))
}

// appendString appends a string field unless it is empty. Protobuf requires valid UTF-8.
func appendString(b []byte, field protowire.Number, s string) []byte {
	if s == "" {
		return b
	}

	b = protowire.AppendTag(b, field, protowire.BytesType)
	return protowire.AppendString(b, strings.ToValidUTF8(s, "\uFFFD"))
}

// appendNumber appends a varint field unless it is zero.
func appendNumber(b []byte, field protowire.Number, n int64) []byte {
	if n == 0 {
		return b
	}

	b = protowire.AppendTag(b, field, protowire.VarintType)
	return protowire.AppendVarint(b, uint64(n))
}

// appendBytes appends a bytes field or a nested message unless it is empty.
func appendBytes(b []byte, field protowire.Number, value []byte) []byte {
	if len(value) == 0 {
		return b
	}

	return appendOptionalBytes(b, field, value)
}

// appendOptionalBytes appends a bytes field unless it is nil. States need this, because a state can have zero bytes.
func appendOptionalBytes(b []byte, field protowire.Number, value []byte) []byte {
	if value == nil {
		return b
	}

	b = protowire.AppendTag(b, field, protowire.BytesType)
	return protowire.AppendBytes(b, value)
}

// ParseOutcome reads a record from the outcomes topic of a log. The error is wire.ErrForeign if the processor did not
// write the record, and event.ErrUndecodable if its body cannot be read.
func ParseOutcome(rec *kgo.Record, logName string, names *Names) (wire.Outcome, error) {
	checked, err := CheckOutcome(rec, names)
	if err != nil {
		return wire.Outcome{}, err
	}

	return checked.Parse(logName, names)
}

// CheckedOutcome is the record of an outcome with valid headers. A reader that wants few outcomes can skip the others
// at this step, before anything is allocated.
type CheckedOutcome struct {
	RecordedTime  time.Time
	CommandOffset int64

	rec                                                               *kgo.Record
	commandID, correlationID, traceParent, principal, origin, variant []byte
}

// CheckOutcome is the first step of ParseOutcome. The error is wire.ErrForeign.
func CheckOutcome(rec *kgo.Record, names *Names) (CheckedOutcome, error) {
	checked := CheckedOutcome{rec: rec, CommandOffset: -1}
	foreignError := func(reason string) (CheckedOutcome, error) {
		err := fmt.Errorf("%w: %s/%d@%d: %s", wire.ErrForeign, rec.Topic, rec.Partition, rec.Offset, reason)
		return CheckedOutcome{}, err
	}
	if !rec.Attrs.IsTransactional() {
		return foreignError("it is not transactional")
	}

	isOutcome := false
	for i := range rec.Headers {
		hdr := &rec.Headers[i]
		ok := true
		switch hdr.Key {
		case hType:
			isOutcome = unsafeString(hdr.Value) == OutcomeType
		case hContentType:
			ok = unframe(rec, hdr)
		case hRecordedTime:
			checked.RecordedTime, ok = names.recordedTime(hdr.Value)
		case hCommandOffset:
			checked.CommandOffset, ok = parseDigits(hdr.Value)
		case hCausationID:
			checked.commandID = hdr.Value
		case hCorrelationID:
			checked.correlationID = hdr.Value
		case hTraceParent:
			checked.traceParent = hdr.Value
		case hAuth:
			checked.principal = hdr.Value
		case hOrigin:
			checked.origin = hdr.Value
		case hVariant:
			checked.variant = hdr.Value
		}

		if !ok {
			return foreignError(fmt.Sprintf("header %s is %q", hdr.Key, bounded.Clip(hdr.Value)))
		}
	}

	if !isOutcome || checked.CommandOffset < 0 || len(checked.commandID) == 0 {
		return foreignError("a header is missing")
	}

	return checked, nil
}

// HasAppended is like wire.Outcome.HasAppended. It is false if the body is damaged, which Parse reports.
func (c *CheckedOutcome) HasAppended() bool {
	var hasEvents, isReplayed bool
	err := forEachField(c.rec.Value, func(field protowire.Number, number uint64, _ []byte) error {
		switch field {
		case outcomeEventsNum:
			hasEvents = true
		case outcomeReplayedNum:
			isReplayed = number != 0
		}

		return nil
	})
	return err == nil && hasEvents && !isReplayed
}

// Parse is the second step of ParseOutcome. The error is event.ErrUndecodable.
func (c *CheckedOutcome) Parse(logName string, names *Names) (wire.Outcome, error) {
	rec := c.rec
	subject := header(rec, hSubject)
	// A command with an invalid address also has an outcome, so the error is ignored.
	address, _ := addressOf(logName, subject != nil, rec.Key, subject, names)
	outcome := wire.Outcome{
		Tenant:        address.Tenant,
		Boundary:      address.Boundary,
		Aggregate:     address.Aggregate,
		Stream:        address.Stream,
		Partition:     rec.Partition,
		CommandOffset: c.CommandOffset,
		Offset:        rec.Offset,
		RecordedTime:  c.RecordedTime,
		CommandID:     string(c.commandID),
		CorrelationID: string(c.correlationID),
		TraceParent:   string(c.traceParent),
		Principal:     string(c.principal),
		Origin:        string(c.origin),
		Variant:       string(c.variant), // not interned: it has the ID of a user or another unit of the experiment
	}
	if err := parseOutcome(rec.Value, names, &outcome); err != nil {
		return outcome, fmt.Errorf("%w: outcome %s/%d@%d: %w",
			event.ErrUndecodable, rec.Topic, rec.Partition, rec.Offset, err)
	}

	if len(outcome.Bodies) != len(outcome.Events) {
		outcome.Bodies = nil
	}

	return outcome, nil
}

// parseOutcome is the counterpart of appendOutcome. A test compares it with the generated code, too.
func parseOutcome(data []byte, names *Names, outcome *wire.Outcome) error {
	return forEachField(data, func(field protowire.Number, number uint64, value []byte) (err error) {
		switch field {
		case outcomeKindNum:
			outcome.Kind = event.Kind(number)
		case outcomeCodeNum:
			outcome.Code = string(value)
		case outcomeMessageNum:
			outcome.Message = string(value)
		case outcomeFieldsNum:
			var fieldErr event.FieldError
			fieldErr, err = parseFieldError(value)
			outcome.Fields = append(outcome.Fields, fieldErr)
		case outcomeVersionNum:
			outcome.Version = event.Version(number)
		case outcomeEventsNum:
			var ref event.Ref
			ref, err = parseEventRef(value, names)
			outcome.Events = append(outcome.Events, ref)
		case outcomePositionNum:
			outcome.Position, err = event.ParsePosition(string(value))
		case outcomeOriginalPositionNum:
			outcome.OriginalPosition, err = event.ParsePosition(string(value))
		case outcomeReplayedNum:
			outcome.Replayed = number != 0
		case outcomeStateNum:
			outcome.State = append([]byte{}, value...)
		case outcomeDigestNum:
			outcome.Digest = append([]byte(nil), value...)
		case outcomeCommandNum:
			outcome.Command = names.intern(value)
		case outcomeBodiesNum:
			var body wire.Body
			body, err = parseBody(value, names)
			outcome.Bodies = append(outcome.Bodies, body)
		case outcomeSignatureNum:
			outcome.Signature = append([]byte(nil), value...)
		case outcomeDeadLetteredNum:
			outcome.DeadLettered = number != 0
		case outcomeStreamsNum:
			var stream wire.StreamState
			stream, err = parseStreamState(value, names)
			outcome.Streams = append(outcome.Streams, stream)
		case outcomeUnverifiedNum:
			outcome.Unverified = number != 0
		case outcomeUncomparedNum:
			outcome.Uncompared = number != 0
		case outcomeRestrictedNum:
			outcome.Restricted = number != 0
		case outcomeServiceNum:
			outcome.Service = names.intern(value)
		case outcomeReactorNum:
			outcome.Reactor = names.intern(value)
		case outcomeDefaultVariantsNum:
			outcome.DefaultVariants = wire.DefaultVariants(names.intern(value))
		case outcomeTenantUnverifiedNum:
			outcome.TenantUnverified = number != 0
		case outcomeReceivedNum:
			outcome.Received = time.UnixMicro(int64(number)).UTC()
		}

		return err
	})
}

// parseFieldError decodes one element of an outcome's Fields.
func parseFieldError(data []byte) (fieldErr event.FieldError, err error) {
	err = forEachField(data, func(field protowire.Number, _ uint64, value []byte) error {
		switch field {
		case fieldErrorFieldNum:
			fieldErr.Field = string(value)
		case fieldErrorMessageNum:
			fieldErr.Message = string(value)
		}

		return nil
	})
	return fieldErr, err
}

// parseEventRef decodes one element of an outcome's Events.
func parseEventRef(data []byte, names *Names) (ref event.Ref, err error) {
	err = forEachField(data, func(field protowire.Number, number uint64, value []byte) error {
		switch field {
		case eventRefTypeNum:
			ref.Type = names.intern(value)
		case eventRefVersionNum:
			ref.Version = event.Version(number)
		case eventRefAggregateNum:
			ref.Aggregate = names.intern(value)
		case eventRefStreamNum:
			ref.Stream = event.StreamID(value)
		}

		return nil
	})
	return ref, err
}

// parseBody decodes one element of an outcome's Bodies.
func parseBody(data []byte, names *Names) (body wire.Body, err error) {
	err = forEachField(data, func(field protowire.Number, _ uint64, value []byte) error {
		switch field {
		case bodyContentTypeNum:
			body.ContentType = names.intern(value)
		case bodyDataNum:
			body.Data = append([]byte(nil), value...)
		}

		return nil
	})
	return body, err
}

// parseStreamState decodes one element of an outcome's Streams.
func parseStreamState(data []byte, names *Names) (stream wire.StreamState, err error) {
	err = forEachField(data, func(field protowire.Number, number uint64, value []byte) error {
		switch field {
		case streamStateAggregateNum:
			stream.Aggregate = names.intern(value)
		case streamStateStreamNum:
			stream.Stream = event.StreamID(value)
		case streamStateVersionNum:
			stream.Version = event.Version(number)
		case streamStateStateNum:
			stream.State = append([]byte{}, value...)
		}

		return nil
	})
	return stream, err
}

// forEachField calls visit with each field of a protobuf message. It passes the content of a varint field in the
// parameter number, and the content of a length-delimited field in the parameter value.
func forEachField(data []byte, visit func(field protowire.Number, number uint64, value []byte) error) error {
	for len(data) > 0 {
		field, wireType, size := protowire.ConsumeTag(data)
		if size < 0 {
			return protowire.ParseError(size)
		}

		data = data[size:]
		var number uint64
		var value []byte
		switch wireType {
		case protowire.VarintType:
			number, size = protowire.ConsumeVarint(data)
		case protowire.BytesType:
			value, size = protowire.ConsumeBytes(data)
		default: // a later release wrote this field; pass it as field 0, which visit ignores
			size = protowire.ConsumeFieldValue(field, wireType, data)
			if size >= 0 {
				field = 0
			}
		}

		if size < 0 {
			return protowire.ParseError(size)
		}

		if err := visit(field, number, value); err != nil {
			return err
		}

		data = data[size:]
	}

	return nil
}
