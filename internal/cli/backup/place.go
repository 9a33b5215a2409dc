package backup

import (
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// layout maps the source's events to their new streams and partitions. It does no I/O.
type layout struct {
	types      map[string]*aggregates.Type
	partitions int32
	eventBytes int
	// tenant is assigned to the streams that need a tenant but have none in the source.
	tenant string
}

// address returns the address that a stream of the source has in the application.
func (l *layout) address(a event.Address) (event.Address, error) {
	t := l.types[a.Aggregate]
	switch {
	case t == nil:
		return a, fmt.Errorf("%w: this program has no aggregate type %.60q; add it, or its feature",
			event.ErrUnknownType, a.Aggregate)
	case !t.Tenanted && a.Tenant != "":
		return a, fmt.Errorf("%w: %s belongs to a tenant, but this program's %s have none",
			event.ErrConfig, a, t.Plural)
	case t.Tenanted && a.Tenant == "" && l.tenant == "":
		return a, fmt.Errorf("%w: %s has no tenant, but this program's %s need one; name it with --tenant",
			event.ErrConfig, a, t.Plural)
	case a.Tenant == "":
		a.Tenant = l.tenant
	}

	a = t.At(a.Tenant, a.Stream)
	return a, a.Check()
}

// place returns an event in its restored form, with its partition, but without a command offset.
func (l *layout) place(e event.Envelope) (event.Envelope, error) {
	stream, err := l.address(e.Address())
	if err != nil {
		return e, err
	}

	if e.Type != record.OutcomeType && !slices.Contains(l.types[stream.Aggregate].Events, e.Type) {
		return e, fmt.Errorf(
			"%w: %s has an event of the type %.100q, which this program does not know for its %s; they have %s",
			event.ErrUnknownType, stream, e.Type, l.types[stream.Aggregate].Plural,
			strings.Join(l.types[stream.Aggregate].Events, ", "))
	}

	if len(e.Data) > l.eventBytes {
		return e, fmt.Errorf("%w: version %d of %s has %d bytes; processor.event_bytes allows %d",
			event.ErrInvalid, e.Version, stream, len(e.Data), l.eventBytes)
	}

	if e.Transaction.Type != "" {
		subject, err := l.address(e.Subject())
		if err != nil {
			return e, err
		}

		if stream.Boundary == "" || subject.Boundary != stream.Boundary {
			return e, fmt.Errorf(
				"%w: the transaction %s of %s has changed %s, so the program must have them in one decider.Boundary",
				event.ErrConfig, e.Transaction.Type, subject, stream)
		}
	}

	e.Tenant = stream.Tenant
	e.Boundary = stream.Boundary
	e.Partition = topology.PartitionOf(stream.RecordKey(), l.partitions)
	return e, nil
}

// partitionOf returns the partition of an event, as a position with the offset 0.
func partitionOf(e *event.Envelope) event.Position {
	return event.Position{Aggregate: e.Address().Log(), Partition: e.Partition}
}

// tally is the number and the checksum of a partition's events. Partitions with equal tallies contain the same streams.
type tally struct {
	events int64
	sum    uint64
}

var crcTable = crc64.MakeTable(crc64.ECMA)

// add adds all fields of an event that a restore keeps. buf is scratch memory, which add returns for reuse.
func (t *tally) add(e *event.Envelope, buf []byte) []byte {
	buf = buf[:0]
	for _, text := range [...]string{
		e.Tenant, e.Aggregate, string(e.Stream), e.Type, e.CausationID, e.CorrelationID,
		e.TraceParent, e.Principal, e.Variant, e.Origin,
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

	t.events++
	t.sum = crc64.Update(t.sum, crcTable, buf)
	t.sum = crc64.Update(t.sum, crcTable, e.Data)
	return buf
}
