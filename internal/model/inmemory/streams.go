package inmemory

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Streams contains the current states of all streams. States are never modified, only replaced.
type Streams struct {
	// logs contains the log of each aggregate type, by the name of the type.
	logs map[string]*aggregates.Type
	// snapshots contains the streams, unless there is a storage.
	snapshots map[event.Address]aggregates.Snapshot
	storage   Storage
	// variantOf is Config.VariantOf.
	variantOf func(*aggregates.Type, *wire.Command) string
	// validated is a body that needs no validation, or nil.
	validated proto.Message
	// holders counts the streams that have a unique value.
	holders map[uniqueValue]int
}

// Storage keeps streams for an application whose states may not fit into memory.
type Storage interface {
	// Load returns an empty snapshot for a stream without events.
	Load(event.Address) aggregates.Snapshot
	Store(event.Address, aggregates.Snapshot)
}

// uniqueValue is a value with the streams among which it must be unique.
type uniqueValue struct {
	aggregates.Claim
	tenant, aggregate string
	partitionKey      event.StreamID
}

// NewStreams returns empty streams. logs are those of aggregates.Logs.
func NewStreams(logs []*aggregates.Type) *Streams {
	s := &Streams{
		logs:      map[string]*aggregates.Type{},
		snapshots: map[event.Address]aggregates.Snapshot{},
		holders:   map[uniqueValue]int{},
	}
	for _, log := range logs {
		if log.Members == nil {
			s.logs[log.Name] = log
		}

		for _, member := range log.Members {
			s.logs[member.Name] = log
		}
	}

	return s
}

// Clone returns a copy that changes independently. Like All, it is not for a Runtime with a Storage.
func (s *Streams) Clone() *Streams {
	return &Streams{logs: s.logs, snapshots: maps.Clone(s.snapshots), holders: maps.Clone(s.holders)}
}

// Type returns the aggregate type with a name, or nil.
func (s *Streams) Type(name string) *aggregates.Type {
	if log := s.logs[name]; log != nil {
		return log.Member(name)
	}

	return nil
}

// Load returns a stream of a known aggregate type. The caller must not modify the state.
func (s *Streams) Load(stream event.Address) aggregates.Snapshot {
	if s.storage != nil {
		return s.storage.Load(stream)
	}
	if snapshot, hasEvents := s.snapshots[stream]; hasEvents {
		return snapshot
	}

	return s.Type(stream.Aggregate).EmptySnapshot()
}

// Store replaces a stream of a known aggregate type. It checks no unique constraints.
func (s *Streams) Store(stream event.Address, snapshot aggregates.Snapshot) {
	if typ := s.Type(stream.Aggregate); len(typ.Unique) > 0 {
		for _, value := range uniqueValues(typ, stream, s.Load(stream).State) {
			s.holders[value]--
			if s.holders[value] == 0 {
				delete(s.holders, value)
			}
		}

		for _, value := range uniqueValues(typ, stream, snapshot.State) {
			s.holders[value]++
		}
	}

	if s.storage != nil {
		s.storage.Store(stream, snapshot)
	} else {
		s.snapshots[stream] = snapshot
	}
}

// All returns the streams that have events, in no particular order.
func (s *Streams) All() iter.Seq2[event.Address, aggregates.Snapshot] { return maps.All(s.snapshots) }

// uniqueValues returns the unique values in a state, sorted by their fields.
func uniqueValues(typ *aggregates.Type, stream event.Address, state any) []uniqueValue {
	var values []uniqueValue
	for claim := range typ.Claims(state) {
		values = append(values, uniqueValue{claim, stream.Tenant, typ.Name, typ.PartitionKey(stream.Stream)})
	}

	slices.SortFunc(values, func(a, b uniqueValue) int { return strings.Compare(a.Field, b.Field) })
	return values
}

// checkUnique returns a rejection if a stream would gain a unique value that another stream has after the decision.
// Values that a stream had before are not checked, so duplicates that are older than the constraint stay usable.
func (s *Streams) checkUnique(tenant string, streams []*aggregates.TxStream) error {
	var gained []uniqueValue
	changes := map[uniqueValue]int{}
	for _, stream := range streams {
		if len(stream.Type.Unique) == 0 || !stream.Changed() {
			continue
		}

		address := stream.Type.At(tenant, stream.ID)
		before := uniqueValues(stream.Type, address, stream.Before.State)
		for _, value := range before {
			changes[value]--
		}

		for _, value := range uniqueValues(stream.Type, address, stream.State) {
			changes[value]++
			if !slices.Contains(before, value) {
				gained = append(gained, value)
			}
		}
	}

	for _, value := range gained {
		if s.holders[value]+changes[value] > 1 {
			return s.Type(value.aggregate).Duplicate(value.Claim)
		}
	}

	return nil
}
