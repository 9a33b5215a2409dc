package record

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// addSubject adds the header ce_subject of a stream in a boundary: "student/s-1".
func (e *Encoder) addSubject(a *event.Address) {
	if a.Boundary != "" {
		e.addJoined(hSubject, a.Aggregate, "/", string(a.Stream))
	}
}

// addJoined adds a header whose value is the concatenation of parts.
func (e *Encoder) addJoined(key string, parts ...string) {
	size := 0
	for _, p := range parts {
		size += len(p)
	}

	// Also reserve room for the headers that follow, which are appended without reserving.
	e.bytes.reserve(size+4*maxNumber+2*maxTime+maxsize.StreamID, maxByteSlab)
	from := len(e.bytes.cur)
	for _, p := range parts {
		e.bytes.cur = append(e.bytes.cur, p...)
	}

	e.addAppended(key, from)
}

// addressOf returns the address of the stream that a record belongs to. Outside of a boundary, the record's key is
// "[tenant/]stream". In a boundary, the key is "tenant[/partition key]", and the subject header is "aggregate/stream".
//
// If the address is invalid, addressOf returns it together with the first error. The address is then still printable
// and no longer than a valid address, because the command's outcome contains it and must fit the limits of the broker
// and the stores.
func addressOf(logName string, isBoundary bool, key, subject []byte, names *Names) (address event.Address, err error) {
	var tenant, partitionKey []byte
	var isKeyed bool
	streamID := key
	hasTenant := false
	address.Aggregate = logName
	if isBoundary {
		aggregate, rest, found := bytes.Cut(subject, []byte("/"))
		address.Boundary = logName
		streamID = rest
		if found && len(aggregate) > 0 {
			address.Aggregate = names.intern([]byte(printable(aggregate, maxName)))
		} else {
			err = fmt.Errorf("%w: the header ce_subject is %q; in the boundary %s it must name the aggregate type "+
				"and the stream, such as order/o-1", event.ErrMalformed, bounded.Clip(subject), logName)
		}

		tenant, partitionKey, isKeyed = bytes.Cut(key, []byte("/"))
		hasTenant = unsafeString(tenant) != wire.NoTenant
	} else if slash := bytes.IndexByte(key, '/'); slash >= 0 {
		tenant = key[:slash]
		streamID = key[slash+1:]
		hasTenant = true
	}

	if hasTenant {
		address.Tenant = printable(tenant, maxsize.Tenant)
		if err == nil {
			err = event.CheckTenant(unsafeString(tenant))
		}
	}

	if idErr := event.CheckStreamID(streamID); idErr != nil {
		address.Stream = event.StreamID(printable(streamID, maxsize.StreamID))
		if err == nil {
			err = idErr
		}

		return address, err
	}

	address.Stream = event.StreamID(streamID)
	if err == nil && isKeyed && unsafeString(partitionKey) != string(address.Stream.PartitionKey()) {
		err = fmt.Errorf("%w: the record's key is %q; for %s it must be %s in a keyed boundary, and otherwise %s",
			event.ErrMalformed, bounded.Clip(key), address,
			wire.RecordKey(address, true), wire.RecordKey(address, false))
	}

	return address, err
}

// maxName is the longest name of an aggregate type, in bytes.
const maxName = 41

// printable returns at most limit bytes of b as text, without NUL bytes and invalid UTF-8.
func printable(b []byte, limit int) string {
	text := string(b[:min(len(b), limit)])
	text = strings.ReplaceAll(text, "\x00", "")
	return strings.ToValidUTF8(text, "")
}

// KeyOf returns the key of the stream that an event or an outcome belongs to, without checking it.
func KeyOf(r *kgo.Record) event.StreamKey {
	if subject := header(r, hSubject); subject != nil {
		tenant, _, _ := bytes.Cut(r.Key, []byte("/"))
		return event.StreamKey(string(tenant) + "/" + string(subject))
	}

	return event.StreamKey(r.Key)
}

// Continues reports whether a record is an event of a transaction and more events of that transaction follow.
func Continues(r *kgo.Record) bool {
	return r.Attrs.IsTransactional() && header(r, hTransaction) != nil && header(r, hLastOfCommand) == nil
}

// MidCommand reports whether a record of an events topic is followed by another event of the same command.
func MidCommand(r *kgo.Record) bool {
	return header(r, hStreamVersion) != nil && header(r, hLastOfCommand) == nil
}

// header returns the value of a header, which aliases the record, or nil.
func header(r *kgo.Record, key string) []byte {
	for i := range r.Headers {
		if r.Headers[i].Key == key {
			return r.Headers[i].Value
		}
	}

	return nil
}

// addTransaction adds the header ce_transaction of a transaction's event: its type and its target,
// "school.v1.Enrol;student/s-1".
func (e *Encoder) addTransaction(t *event.Transaction) {
	if t.Type != "" {
		e.addJoined(hTransaction, t.Type, ";", t.Aggregate, "/", string(t.Stream))
	}
}

// parseTransaction parses the header ce_transaction, and reports whether it is valid.
func parseTransaction(text []byte, names *Names) (event.Transaction, bool) {
	typeName, subject, _ := bytes.Cut(text, []byte(";"))
	aggregate, id, _ := bytes.Cut(subject, []byte("/"))
	transaction := event.Transaction{
		Type:      names.intern(typeName),
		Aggregate: names.intern(aggregate),
		Stream:    event.StreamID(id),
	}
	valid := len(typeName) > 0 && event.CheckStreamID(id) == nil
	return transaction, valid
}
