package record

import (
	"strconv"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Header names from the CloudEvents Kafka binding (section 3.2). Extension attributes follow the same naming rules. The
// prefix h stands for "header".
const (
	hContentType     = "content-type"
	hSpecVersion     = "ce_specversion"
	hSource          = "ce_source"
	hDataSchema      = "ce_dataschema"
	hSchemaID        = "__value_schema_id" // the name that Confluent's clients use
	hID              = "ce_id"
	hType            = "ce_type"
	hSubject         = "ce_subject"
	hTransaction     = "ce_transaction"
	hTime            = "ce_time"
	hRecordedTime    = "ce_recordedtime"
	hStreamVersion   = "ce_streamversion"
	hExpectedVersion = "ce_expectedversion"
	hCommandOffset   = "ce_commandoffset"
	hLastOfCommand   = "ce_lastofcommand"
	hCausationID     = "ce_causationid"
	hCorrelationID   = "ce_correlationid"
	hTraceParent     = "traceparent"
	hAuth            = "cqrs-auth"
	hReturn          = "cqrs-return"
	hVariant         = "cqrs-variant"
	hReactions       = "cqrs-reactions"
	hOrigin          = "cqrs-origin"
	hCause           = "cqrs-cause"
	hSourceTime      = "cqrs-source-time"
	hReadAgain       = "cqrs-read-again"
	hAfter           = "cqrs-after"
	hDeadline        = "cqrs-deadline"
	hAwaited         = "cqrs-awaited"
	hAwaitedEvents   = "cqrs-awaited-events"
	hMetadata        = "cqrs-metadata"
	hPrepared        = "cqrs-prepared"
	hPolicies        = "cqrs-policies"
	hOutcome         = "cqrs-outcome"
	hCode            = "cqrs-code"
)

// OutcomeType is the wire name of an outcome.
const OutcomeType = "cqrsflow.v1.Outcome"

// Content types of bodies. A command without one is JSON.
const (
	Protobuf = "application/protobuf"
	JSON     = "application/json"
)

// Header values that all records share, so that they are not allocated for each record.
var (
	specVersion     = []byte("1.0")
	one             = []byte("1")
	returnState     = []byte("state")
	returnAllStates = []byte("all-states")
	protobuf        = []byte(Protobuf)
	jsonType        = []byte(JSON)
	outcomeType     = []byte(OutcomeType)
)

// Encoder creates records in memory that it reuses. The zero value is ready to use. Records remain valid until Reset,
// which may only be called once all of them have been written or abandoned. It is not safe for concurrent use.
type Encoder struct {
	// KeyedLogs contains the names of the keyed boundaries, whose events and outcomes have a partition key in their
	// record keys. Commands have wire.Command.Keyed instead, because a publisher does not know the application.
	KeyedLogs map[string]bool
	headers   slabs[kgo.RecordHeader]
	bytes     slabs[byte]
	records   slabs[kgo.Record]
	// Format contains optional settings, and may be nil. Set it before encoding the first record.
	Format *Format
	// sources caches ce_source by topic.
	sources map[string][]byte
	// lastWritten is the most recently written time, and lastText is its text. Most records of a batch have the same
	// time.
	lastWritten time.Time
	lastText    []byte
}

// Reset reclaims the memory of all records for the next ones.
func (e *Encoder) Reset() {
	e.headers.reset()
	e.bytes.reset()
	e.records.reset()
	e.lastText = nil
}

// The maximum sizes of the blocks that an Encoder allocates (see slabs), in elements.
const (
	maxHeaderSlab = 4 << 10
	maxByteSlab   = 64 << 10
	maxRecordSlab = 512
)

// reserve makes room for a number of headers, and for the total size of their values.
func (e *Encoder) reserve(headerCount, valueBytes int) {
	e.headers.reserve(headerCount, maxHeaderSlab)
	e.bytes.reserve(valueBytes, maxByteSlab)
}

// Body calls encode with a buffer in the encoder's memory, and returns the result. encode should append about size
// bytes at most. The result remains valid as long as the records do.
func (e *Encoder) Body(size int, encode func([]byte) ([]byte, error)) ([]byte, error) {
	e.bytes.reserve(size, maxByteSlab)
	start := len(e.bytes.cur)
	body, err := encode(e.bytes.cur[start:start])
	// If the result is still in the slab, mark its bytes as used. Otherwise encode has allocated a new buffer.
	if n := len(body); n > 0 && start+n <= cap(e.bytes.cur) {
		if extended := e.bytes.cur[:start+n]; &extended[start] == &body[0] {
			e.bytes.cur = extended
			body = body[:n:n]
		}
	}

	return body, err
}

// record returns a new record. Its headers are those that were added since index firstHeader of the current block.
func (e *Encoder) record(
	topic string,
	partition int32,
	address event.Address,
	isKeyed bool,
	value []byte,
	firstHeader int,
) *kgo.Record {
	e.addSubject(&address)
	e.records.reserve(1, maxRecordSlab)
	headers := e.headers.cur
	e.records.cur = append(e.records.cur, kgo.Record{
		Topic:     topic,
		Partition: partition,
		Key:       keyBytes(wire.RecordKey(address, isKeyed)),
		Value:     value,
		Headers:   headers[firstHeader:len(headers):len(headers)],
	})
	return &e.records.cur[len(e.records.cur)-1]
}

// add adds a header to the record that is being built. It does not copy value.
func (e *Encoder) add(key string, value []byte) {
	e.headers.cur = append(e.headers.cur, kgo.RecordHeader{Key: key, Value: value})
}

// addText adds a header without copying its value. It omits the header if the value is empty.
func (e *Encoder) addText(key, value string) {
	if value == "" {
		return
	}

	e.add(key, unsafe.Slice(unsafe.StringData(value), len(value))) // safe, because kgo never writes to values
}

// addAppended adds a header whose value was appended to the current byte slab, starting at index start.
func (e *Encoder) addAppended(key string, start int) {
	e.add(key, e.bytes.cur[start:len(e.bytes.cur):len(e.bytes.cur)])
}

// addNumber adds a header with a decimal number.
func (e *Encoder) addNumber(key string, n int64) {
	from := len(e.bytes.cur)
	e.bytes.cur = strconv.AppendInt(e.bytes.cur, n, 10)
	e.addAppended(key, from)
}

// addTime adds a header with a time in RFC 3339. It reuses the previous text if the time is the same.
func (e *Encoder) addTime(key string, t time.Time) {
	if e.lastText != nil && t.Equal(e.lastWritten) {
		e.add(key, e.lastText)
		return
	}

	from := len(e.bytes.cur)
	e.bytes.cur = t.UTC().AppendFormat(e.bytes.cur, time.RFC3339Nano)
	e.addAppended(key, from)
	e.lastWritten = t
	e.lastText = e.bytes.cur[from:len(e.bytes.cur):len(e.bytes.cur)]
}

// The maximum lengths of a number and of a time in a header, in bytes.
const (
	maxNumber = 20
	maxTime   = 36
)

// contentType returns the header value for a content type, without allocating for the common types. An empty content
// type means JSON.
func contentType(s string) []byte {
	switch s {
	case Protobuf:
		return protobuf
	case JSON, "":
		return jsonType
	}

	return []byte(s)
}

// parseDigits parses a non-negative decimal number without allocating, and reports whether it is valid.
func parseDigits(b []byte) (int64, bool) {
	const maxDigits = 19 // of an int64
	if len(b) == 0 || len(b) > maxDigits {
		return 0, false
	}

	var n int64
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}

		n = n*10 + int64(c-'0')
	}

	return n, n >= 0
}

// unsafeString returns b as a string without copying. The string must not outlive b.
func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// keyBytes returns the bytes of key without copying. They must not be changed.
func keyBytes(key string) []byte { return unsafe.Slice(unsafe.StringData(key), len(key)) }
