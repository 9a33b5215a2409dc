package processor

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// A poison command makes its aggregate loop forever, or crashes the process: Go can neither stop a goroutine nor
// recover from a stack overflow. The command is decided again after every restart. So the processor logs the command,
// and an operator rejects it with Config.Reject. worker.watch detects a loop, and crashMarker detects a crash.

// rejectList holds the entries of Config.Reject.
type rejectList []string

// matches reports whether an operator has rejected the command at an offset.
func (r rejectList) matches(p *partition, c *wire.Command, offset int64) bool {
	if len(r) == 0 {
		return false
	}

	at := event.Position{Aggregate: p.typ.Name, Partition: p.number, Offset: offset}
	return slices.Contains(r, c.Type) || slices.Contains(r, c.Address().String()) || slices.Contains(r, at.String())
}

// isValidRejectEntry reports whether an entry of Config.Reject can match a command.
func isValidRejectEntry(logs []*aggregates.Type, name string) bool {
	position, positionErr := event.ParsePosition(name)
	parts := strings.Split(name, "/")
	return slices.ContainsFunc(logs, func(log *aggregates.Type) bool {
		if _, isCommand := log.CommandOf(name); isCommand {
			return true
		}

		if positionErr == nil && position.Aggregate == log.Name {
			return true
		}

		// A stream is "aggregate/id" or "tenant/aggregate/id".
		wantParts := 2
		if log.Tenanted {
			wantParts = 3
		}

		if len(parts) != wantParts {
			return false
		}

		aggregate := parts[len(parts)-2]
		streamID := parts[len(parts)-1]
		return log.Member(aggregate) != nil && event.CheckStreamID(streamID) == nil
	})
}

// rejectHint returns instructions for an operator on how to reject a command.
func (w *worker) rejectHint(r *kgo.Record) string {
	at := event.Position{Aggregate: r.Topic, Partition: r.Partition, Offset: r.Offset}
	if t := w.p.types[r.Topic]; t != nil {
		at.Aggregate = t.Name
	}

	return fmt.Sprintf(
		"to reject the command, restart the role command with CQRSFLOW_PROCESSOR_REJECT=%s (setting "+
			"processor.reject)", at)
}

// typeOf returns the type of a command.
func typeOf(r *kgo.Record) string { return string(record.CommandType(r)) }

// crashMarker is a memory-mapped file that identifies the command that is being decided. Writing it needs no system
// call, and the kernel keeps its contents however the process ends. A nil crashMarker records nothing.
//
// The layout is: a byte that is 1 while a command is being decided, the partition, the offset, and then the topic, the
// key and the command type, each followed by a zero byte.
type crashMarker []byte

const (
	crashMarkerBytes       = 1 << 10
	crashMarkerHeaderBytes = 1 + 4 + 8 // the flag, the partition and the offset
	crashMarkerTextBytes   = 300       // the longest topic has 249 bytes, a valid key or type at most 256
)

// set records that the command in a record is being decided.
func (m crashMarker) set(rec *kgo.Record) {
	if m == nil {
		return
	}

	b := binary.BigEndian.AppendUint32(m[:1], uint32(rec.Partition))
	b = binary.BigEndian.AppendUint64(b, uint64(rec.Offset))
	b = append(b, rec.Topic...)
	b = append(b, 0)
	for _, text := range [...][]byte{rec.Key, record.CommandType(rec)} {
		b = append(b, text[:min(len(text), crashMarkerTextBytes)]...)
		b = append(b, 0)
	}

	m[0] = 1
}

// clear records that no command is being decided.
func (m crashMarker) clear() {
	if m != nil {
		m[0] = 0
	}
}

// read returns the command that was set and not cleared, and its type. The record is nil if there is none.
func (m crashMarker) read() (rec *kgo.Record, typ string) {
	const (
		partitionStart = 1
		offsetStart    = partitionStart + 4
		textCount      = 4 // the topic, the key, the command type, and the unused rest
	)
	texts := bytes.SplitN(m[crashMarkerHeaderBytes:], []byte{0}, textCount)
	if m[0] != 1 || len(texts) < textCount {
		return nil, ""
	}

	return &kgo.Record{
		Partition: int32(binary.BigEndian.Uint32(m[partitionStart:])),
		Offset:    int64(binary.BigEndian.Uint64(m[offsetStart:])),
		Topic:     string(texts[0]),
		Key:       texts[1],
	}, string(texts[2])
}

// openCrashMarker opens the worker's crash marker, and logs the command that the last process was deciding when it
// ended. It returns a function that closes the marker.
func (w *worker) openCrashMarker() (closeMarker func()) {
	mapped, unmap, err := mapFile(filepath.Join(w.p.cfg.Dir, w.id+".deciding"), crashMarkerBytes)
	if err != nil {
		w.log.Warn("if a command crashes this process, the next start cannot name it", "error", err)
		return func() {}
	}

	w.crashMarker = mapped
	if r, typ := w.crashMarker.read(); r != nil {
		w.log.Error("the last process ended while it was deciding this command; if that happens at every start, the "+
			"aggregate crashes on it: "+w.rejectHint(r),
			"topic", r.Topic, "partition", r.Partition, "offset", r.Offset, "stream", record.KeyOf(r), "command", typ)
		w.crashMarker.clear()
	}

	return unmap
}
