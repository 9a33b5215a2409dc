package backup

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/topology"
)

// layout maps the source's events to their new streams and partitions. It does no I/O.
type layout struct {
	types map[string]*aggregates.Type
	// partitions contains the number of partitions of each log.
	partitions map[string]int32
	// eventBytes is the maximum size of an event's data.
	eventBytes int
	// tenant is assigned to the streams that need a tenant but have none in the source.
	tenant string
	// renamed contains the application's names of aggregate types, by their different names in the source.
	renamed map[string]string
}

// typeOf returns the application's type for the name of an aggregate type in the source, or nil.
func (l *layout) typeOf(name string) *aggregates.Type { return l.types[cmp.Or(l.renamed[name], name)] }

// checkRenamed returns an error unless each rename leads from a name that the application lacks to a different type of
// the application.
func (l *layout) checkRenamed() error {
	taken := map[string]bool{}
	for _, former := range slices.Sorted(maps.Keys(l.renamed)) {
		current := l.renamed[former]
		var problem string
		switch {
		case l.types[former] != nil:
			problem = "this program still has the aggregate type " + former
		case l.types[current] == nil:
			problem = "this program has no aggregate type " + current
		case taken[current]:
			problem = "two types cannot be merged"
		default:
			taken[current] = true
			continue
		}

		return fmt.Errorf("%w: --rename-aggregate %s=%s: %s", event.ErrConfig, former, current, problem)
	}

	return nil
}

// address returns the address that a stream of the source has in the application.
func (l *layout) address(stream event.Address) (event.Address, error) {
	aggregate := l.typeOf(stream.Aggregate)
	switch {
	case len(l.renamed) > 0 && slices.Contains(slices.Collect(maps.Values(l.renamed)), stream.Aggregate):
		return stream, fmt.Errorf("%w: --rename-aggregate: the backup already has the aggregate type %s, and two "+
			"types cannot be merged", event.ErrConfig, stream.Aggregate)
	case aggregate == nil:
		return stream, fmt.Errorf("%w: this program has no aggregate type %.60q; add it, or its feature",
			event.ErrUnknownType, stream.Aggregate)
	case !aggregate.Tenanted && stream.Tenant != "":
		return stream, fmt.Errorf("%w: %s belongs to a tenant, but this program's %s have none",
			event.ErrConfig, stream, aggregate.Plural)
	case aggregate.Tenanted && stream.Tenant == "" && l.tenant == "":
		return stream, fmt.Errorf("%w: %s has no tenant, but this program's %s need one; name it with --tenant",
			event.ErrConfig, stream, aggregate.Plural)
	case stream.Tenant == "":
		stream.Tenant = l.tenant
	}

	stream = aggregate.At(stream.Tenant, stream.Stream)
	return stream, stream.Check()
}

// place returns an event in its restored form, with its partition, but without a command offset.
func (l *layout) place(envelope event.Envelope) (event.Envelope, error) {
	stream, err := l.address(envelope.Address())
	if err != nil {
		return envelope, err
	}

	if envelope.Type != record.OutcomeType && !slices.Contains(l.types[stream.Aggregate].Events, envelope.Type) {
		return envelope, fmt.Errorf(
			"%w: %s has an event of the type %.100q, which this program does not know for its %s; they have %s",
			event.ErrUnknownType, stream, envelope.Type, l.types[stream.Aggregate].Plural,
			strings.Join(l.types[stream.Aggregate].Events, ", "))
	}

	if len(envelope.Data) > l.eventBytes {
		return envelope, fmt.Errorf("%w: version %d of %s has %d bytes; processor.event_bytes allows %d",
			event.ErrInvalid, envelope.Version, stream, len(envelope.Data), l.eventBytes)
	}

	if envelope.Transaction.Type != "" {
		target, err := l.address(envelope.Target())
		if err != nil {
			return envelope, err
		}

		if stream.Boundary == "" || target.Boundary != stream.Boundary {
			return envelope, fmt.Errorf(
				"%w: the transaction %s of %s has changed %s, so the program must have them in one decider.Boundary",
				event.ErrConfig, envelope.Transaction.Type, target, stream)
		}

		if typ := l.types[stream.Aggregate]; typ.PartitionKey(stream.Stream) != typ.PartitionKey(target.Stream) {
			return envelope, fmt.Errorf("%w: the transaction %s of %s has changed %s, which has another partition "+
				"key, so the boundary cannot be a decider.KeyedBoundary",
				event.ErrConfig, envelope.Transaction.Type, target, stream)
		}

		envelope.Transaction.Aggregate = target.Aggregate
	}

	envelope.Tenant = stream.Tenant
	envelope.Aggregate = stream.Aggregate
	envelope.Boundary = stream.Boundary
	envelope.Partition = l.partitionOfStream(stream)
	return envelope, nil
}

// checkKeyNotAdded returns an error if a command would move from a boundary without a partition key into a keyed
// boundary. The rules of that boundary may depend on streams with other keys, and the log does not show that.
func (l *layout) checkKeyNotAdded(cmd *command) error {
	name := cmd.events[0].Aggregate
	wasInBoundary := cmd.log != "" && cmd.log != name
	if !wasInBoundary || cmd.isKeyed {
		return nil
	}

	if typ := l.typeOf(name); typ == nil || !typ.Keyed {
		return nil
	}

	return fmt.Errorf("%w: the backup has %s in the boundary %s, which has no partition key. A restore cannot add "+
		"one, because the log does not show which streams the transactions have read: use decider.Boundary instead "+
		"of decider.KeyedBoundary", event.ErrConfig, name, cmd.log)
}

// partitionOfStream returns the partition of a stream of the application.
func (l *layout) partitionOfStream(stream event.Address) int32 {
	return topology.PartitionOf(l.types[stream.Aggregate].RecordKey(stream), l.partitions[stream.Log()])
}

// partitionOf returns the partition of an event, as a position with the offset 0.
func partitionOf(e *event.Envelope) event.Position {
	return event.Position{Aggregate: e.Address().Log(), Partition: e.Partition}
}

// tally is the number and the checksum of a partition's events. Partitions with equal tallies contain the same events.
type tally struct {
	Events int64  `json:"events"`
	Sum    uint64 `json:"sum"`
}

var crcTable = crc64.MakeTable(crc64.ECMA)

// add counts an event, and updates the checksum with all fields that a restore preserves. buf is scratch memory, which
// add returns for reuse.
func (t *tally) add(e *event.Envelope, buf []byte) []byte {
	buf = buf[:0]
	for _, text := range [...]string{
		e.Tenant, e.Aggregate, string(e.Stream), e.Type, e.CausationID, e.CorrelationID,
		e.TraceParent, e.Metadata.String(), e.Principal, e.Variant, e.Origin,
		e.Transaction.Type, e.Transaction.Aggregate, string(e.Transaction.Stream), e.ContentType,
	} {
		buf = append(buf, text...)
		buf = append(buf, 0)
	}

	for _, n := range [...]int64{
		int64(e.Version), e.Time.UnixMicro(), e.RecordedTime.UnixMicro(), e.CommandOffset,
		int64(e.Reactions), int64(len(e.Data)),
	} {
		buf = binary.AppendVarint(buf, n)
	}

	t.Events++
	t.Sum = crc64.Update(t.Sum, crcTable, buf)
	t.Sum = crc64.Update(t.Sum, crcTable, e.Data)
	return buf
}
