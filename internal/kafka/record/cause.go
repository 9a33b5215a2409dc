package record

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// CommandOffsetOf returns the offset of the command whose decision has written an event, an outcome or a dead letter.
// ok is false for any other record.
func CommandOffsetOf(rec *kgo.Record) (offset int64, ok bool) {
	offset, ok = parseDigits(header(rec, hCommandOffset))
	return offset, ok && rec.Attrs.IsTransactional()
}

// WithCommand adds the headers with which events and outcomes name their command to a record, and returns the record.
func WithCommand(rec *kgo.Record, id string, offset int64) *kgo.Record {
	rec.Headers = append(rec.Headers,
		kgo.RecordHeader{Key: hCommandOffset, Value: strconv.AppendInt(nil, offset, 10)},
		kgo.RecordHeader{Key: hCausationID, Value: []byte(id)})
	return rec
}

// DescribeCommands names the commands whose decisions have written the records, for a log line or an error.
func DescribeCommands(records []*kgo.Record) string {
	return describe(records, func(rec *kgo.Record) string {
		return fmt.Sprintf("%s (offset %s)", header(rec, hCausationID), header(rec, hCommandOffset))
	})
}

// DescribeIDs lists the IDs of records, for a log line or an error. A record without an ID is named by its topic.
func DescribeIDs(records []*kgo.Record) string {
	return describe(records, func(rec *kgo.Record) string { return cmp.Or(string(header(rec, hID)), rec.Topic) })
}

// describe joins the distinct names of records. It shortens a long list in the middle.
func describe(records []*kgo.Record, nameOf func(*kgo.Record) string) string {
	const maxNames = 50
	var names []string
	seen := map[string]bool{}
	for _, rec := range records {
		if name := nameOf(rec); !seen[name] {
			seen[name] = true
			names = append(names, name)
		}
	}

	if omitted := len(names) - maxNames; omitted > 0 {
		names = slices.Replace(names, maxNames-1, len(names)-1, fmt.Sprintf("%d more", omitted))
	}

	return strings.Join(names, ", ")
}
