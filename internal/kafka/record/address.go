package record

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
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

	e.bytes.reserve(size+4*maxNumber+2*maxTime+event.MaxStreamID, maxByteSlab) // and for the headers that follow
	from := len(e.bytes.cur)
	for _, p := range parts {
		e.bytes.cur = append(e.bytes.cur, p...)
	}

	e.addAppended(key, from)
}

// addressOf returns the address that a record of a log has by its key and, in a boundary, its subject. If it is
// invalid, the address is still printable and no longer than a valid one, because an outcome with it must fit the
// limits of the broker and the stores.
func addressOf(log string, boundary bool, key, subject []byte, names *Names) (a event.Address, err error) {
	var tenant []byte
	id, hasTenant := key, false
	a.Aggregate = log
	if boundary {
		aggregate, rest, found := bytes.Cut(subject, []byte("/"))
		a.Boundary, id = log, rest
		if found && len(aggregate) > 0 {
			a.Aggregate = names.intern([]byte(printable(aggregate, maxName)))
		} else {
			err = fmt.Errorf("%w: the header ce_subject is %q; in the boundary %s it must name the aggregate type "+
				"and the stream, such as order/o-1", event.ErrMalformed, clip(subject), log)
		}

		tenant = key
		hasTenant = unsafeString(key) != event.NoTenant
	} else if at := bytes.IndexByte(key, '/'); at >= 0 {
		tenant = key[:at]
		id = key[at+1:]
		hasTenant = true
	}

	if hasTenant {
		a.Tenant = printable(tenant, event.MaxTenant)
		if err == nil {
			err = event.CheckTenant(unsafeString(tenant))
		}
	}

	if bad := event.CheckStreamID(id); bad == nil {
		a.Stream = event.StreamID(id)
	} else if a.Stream = event.StreamID(printable(id, event.MaxStreamID)); err == nil {
		err = bad
	}

	return a, err
}

// maxName is the longest name of an aggregate type, in bytes.
const maxName = 41

func printable(b []byte, most int) string {
	return strings.ToValidUTF8(strings.ReplaceAll(string(b[:min(len(b), most)]), "\x00", ""), "")
}

// KeyOf returns the key of the stream that an event or an outcome belongs to, without checking it.
func KeyOf(r *kgo.Record) event.StreamKey {
	if subject := header(r, hSubject); subject != nil {
		return event.StreamKey(string(r.Key) + "/" + string(subject))
	}

	return event.StreamKey(r.Key)
}

// Continues reports whether a record is an event of a transaction, and not its last one.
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

// addTransaction adds the header ce_transaction of a transaction's event: its type and its subject,
// "school.v1.Enrol;student/s-1".
func (e *Encoder) addTransaction(t *event.Transaction) {
	if t.Type != "" {
		e.addJoined(hTransaction, t.Type, ";", t.Aggregate, "/", string(t.Stream))
	}
}

func parseTransaction(text []byte, names *Names) (event.Transaction, bool) {
	typ, subject, _ := bytes.Cut(text, []byte(";"))
	aggregate, id, _ := bytes.Cut(subject, []byte("/"))
	return event.Transaction{
		Type:      names.intern(typ),
		Aggregate: names.intern(aggregate),
		Stream:    event.StreamID(id),
	}, len(typ) > 0 && event.CheckStreamID(id) == nil
}
