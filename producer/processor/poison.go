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
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// A poison command makes its aggregate loop, or kills the process: Go can neither stop a goroutine nor recover from a
// stack overflow. It is decided again after every restart. So the processor names it (watch for a loop, trail for a
// crash), and an operator rejects it with Config.Reject.

// rejectList are the entries of Config.Reject.
type rejectList []string

// matches reports whether an operator has rejected the command at an offset.
func (r rejectList) matches(p *partition, c *event.Command, offset int64) bool {
	if len(r) == 0 {
		return false
	}

	at := event.Position{Aggregate: p.typ.Name, Partition: p.number, Offset: offset}
	return slices.Contains(r, c.Type) || slices.Contains(r, c.Address().String()) || slices.Contains(r, at.String())
}

// isValidRejectEntry reports whether an entry of Config.Reject can match a command.
func isValidRejectEntry(logs []*aggregates.Type, name string) bool {
	at, notPosition := event.ParsePosition(name)
	parts := strings.Split(name, "/")
	return slices.ContainsFunc(logs, func(log *aggregates.Type) bool {
		_, command := log.CommandOf(name)
		stream := len(parts) == 2 && !log.Tenanted || len(parts) == 3 && log.Tenanted
		return command || notPosition == nil && at.Aggregate == log.Name ||
			stream && log.Member(parts[len(parts)-2]) != nil && event.CheckStreamID(parts[len(parts)-1]) == nil
	})
}

// rejectHint tells an operator how to reject a command.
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

// crashMarker is a file in shared memory that has the command while it is decided. Writing it takes no system call, and
// the kernel keeps it however the process ends. A nil trail records nothing. The layout is: 1 while a command is
// decided, the partition, the offset, and then topic, key and type, each with a zero byte after it.
type crashMarker []byte

const (
	crashMarkerBytes       = 1 << 10
	crashMarkerHeaderBytes = 1 + 4 + 8
	crashMarkerTextBytes   = 300 // the longest topic has 249 bytes, a valid key or type at most 256
)

func (t crashMarker) set(r *kgo.Record) {
	if t == nil {
		return
	}

	b := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(t[:1], uint32(r.Partition)), uint64(r.Offset))
	b = append(append(b, r.Topic...), 0)
	for _, text := range [...][]byte{r.Key, record.CommandType(r)} {
		b = append(append(b, text[:min(len(text), crashMarkerTextBytes)]...), 0)
	}

	t[0] = 1
}

func (t crashMarker) clear() {
	if t != nil {
		t[0] = 0
	}
}

// read returns the command that was entered and not left, and its type.
func (t crashMarker) read() (r *kgo.Record, typ string) {
	texts := bytes.SplitN(t[crashMarkerHeaderBytes:], []byte{0}, 4)
	if t[0] != 1 || len(texts) < 4 {
		return nil, ""
	}

	return &kgo.Record{
		Partition: int32(binary.BigEndian.Uint32(t[1:])),
		Offset:    int64(binary.BigEndian.Uint64(t[5:])),
		Topic:     string(texts[0]),
		Key:       texts[1],
	}, string(texts[2])
}

// openCrashMarker opens the worker's trail, and reports the command at which the last process ended. It returns what
// closes it.
func (w *worker) openCrashMarker() (closeTrail func()) {
	mapped, unmap, err := mapFile(filepath.Join(w.p.cfg.Dir, w.id+".deciding"), crashMarkerBytes)
	if err != nil {
		w.log.Warn("if a command crashes this process, the next start cannot name it", "error", err)
		return func() {}
	}

	w.crashMarker = mapped
	if r, typ := w.crashMarker.read(); r != nil {
		w.log.Error("the last process ended while it was deciding this command; if that happens at every start, the "+
			"aggregate crashes on it: "+w.rejectHint(r),
			"topic", r.Topic, "partition", r.Partition, "offset", r.Offset, "stream", string(r.Key), "command", typ)
		w.crashMarker.clear()
	}

	return unmap
}
