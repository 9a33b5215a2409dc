package aggregates

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// In this file, a log is the set of topics that store a group of streams. A log belongs either to one aggregate type,
// or to all types of a consistency boundary. Engines that work on topics, such as the command processor, receive a
// boundary as one Type whose Members field lists the aggregate types. The engines can treat the boundary like a single
// aggregate type, because all events of a command are on one partition in both cases.

// Logs returns a Type for each log, in the order of the aggregate types. An aggregate type without a boundary
// represents its own log. The types of a boundary become the Members of a new Type. Errors wrap event.ErrConfig.
func Logs(types []*Type) ([]*Type, error) {
	logs, err := PartialLogs(types)
	if err != nil {
		return nil, err
	}

	for _, log := range logs {
		stepIndex := slices.IndexFunc(log.Commands, func(c Command) bool { return c.Step })
		hasTransaction := slices.ContainsFunc(log.Commands, func(c Command) bool { return c.Transaction })
		if stepIndex >= 0 && !hasTransaction {
			return nil, fmt.Errorf("%w: %s is a decider.Step, but %q has no transaction: check the name in "+
				"decider.Boundary, and that the program gets the result of With(decider.Transaction(…))",
				event.ErrConfig, log.Commands[stepIndex].Type, log.Name)
		}
	}

	return logs, nil
}

// PartialLogs is like Logs, for a test that may have only some types of a boundary, and so may lack its transactions.
func PartialLogs(types []*Type) (logs []*Type, err error) {
	for _, typ := range types {
		logIndex := slices.IndexFunc(logs, func(log *Type) bool { return log.Name == typ.Log() })
		boundaryNameTaken := slices.ContainsFunc(types, func(other *Type) bool { return other.Name == typ.Boundary })
		switch {
		case boundaryNameTaken:
			return nil, fmt.Errorf("%w: the boundary %q of %s needs another name: an aggregate type has this one",
				event.ErrConfig, typ.Boundary, typ.Name)
		case typ.Boundary == "":
			logs = append(logs, typ)
		case logIndex < 0:
			logs = append(logs, &Type{
				Name:     typ.Boundary,
				Plural:   typ.Boundary,
				Tenanted: typ.Tenanted,
				Keyed:    typ.Keyed,
				Members:  []*Type{typ},
			})
		case logs[logIndex].Tenanted != typ.Tenanted:
			return nil, fmt.Errorf("%w: the boundary %q has %s and %s, but only one of them is decider.Shared: "+
				"nothing is atomic across tenants, so move one out",
				event.ErrConfig, typ.Boundary, logs[logIndex].Members[0].Name, typ.Name)
		case logs[logIndex].Keyed != typ.Keyed:
			return nil, mixedBoundaryError(logs[logIndex].Members[0], typ)
		default:
			logs[logIndex].Members = append(logs[logIndex].Members, typ)
		}
	}

	for _, log := range logs {
		if log.Members != nil {
			log.mergeMembers()
		}
	}

	return logs, nil
}

// mixedBoundaryError returns the error for two types of a boundary of which only one has a partition key.
func mixedBoundaryError(a, b *Type) error {
	return fmt.Errorf("%w: the boundary %q has %s and %s, but only one of them has decider.KeyedBoundary: "+
		"give all types of a boundary the same option", event.ErrConfig, a.Boundary, a.Name, b.Name)
}

// KeyedLogs returns the names of the keyed boundaries among logs.
func KeyedLogs(logs []*Type) map[string]bool {
	keyed := map[string]bool{}
	for _, log := range logs {
		if log.Keyed {
			keyed[log.Name] = true
		}
	}

	return keyed
}

// mergeMembers computes the fields of a boundary from its members. The boundary's Version is a checksum of the members'
// versions and unique fields, so that a change to either makes the command processor rebuild the boundary's local
// stores.
func (t *Type) mergeMembers() {
	slices.SortFunc(t.Members, func(a, b *Type) int { return strings.Compare(a.Name, b.Name) })
	t.Messages = map[string]protoreflect.MessageType{}
	sum := crc32.NewIEEE()
	for _, member := range t.Members {
		t.Commands = append(t.Commands, member.Commands...)
		t.Events = append(t.Events, member.Events...)
		t.Appended = append(t.Appended, member.Appended...)
		t.Personal = t.Personal || member.Personal
		maps.Copy(t.Messages, member.Messages)
		fmt.Fprintln(sum, member.Name, member.Version)
		for _, u := range member.Unique {
			fmt.Fprintln(sum, u.Field, u.IgnoreCase)
			if u.IgnoreCase {
				// This text describes how Caseless normalizes values. Change the text whenever Caseless changes, so
				// that the checksum changes and the local stores are rebuilt.
				fmt.Fprintln(sum, "NFKC_Casefold without controls and U+2800")
			}
		}
	}

	t.Version = sum.Sum32()
	t.Events = slices.Compact(slices.Sorted(slices.Values(t.Events)))
	t.Appended = slices.Compact(slices.Sorted(slices.Values(t.Appended)))
}

// LogOf returns the log that has the given name, or that contains an aggregate type with that name. It returns nil if
// there is no such log.
func LogOf(logs []*Type, name string) *Type {
	for _, l := range logs {
		if l.Name == name || l.Member(name) != nil {
			return l
		}
	}

	return nil
}

// Log returns the name of the log that contains the type's streams.
func (t *Type) Log() string { return cmp.Or(t.Boundary, t.Name) }

// Member returns the named aggregate type if its streams are in this log, and otherwise nil.
func (t *Type) Member(name string) *Type {
	if t.Members == nil && name == t.Name {
		return t
	}

	for _, m := range t.Members {
		if m.Name == name {
			return m
		}
	}

	return nil
}

// RequireMember is like Member, but returns an error that wraps event.ErrUnknownType instead of nil.
func (t *Type) RequireMember(aggregate string) (*Type, error) {
	if m := t.Member(aggregate); m != nil {
		return m, nil
	}

	return nil, fmt.Errorf("%w: the boundary %s has no aggregate type %.60q", event.ErrUnknownType, t.Name, aggregate)
}

// DecodeEvent decodes any event in this log with the Codec of the event's aggregate type.
func (t *Type) DecodeEvent(e *event.Envelope) (any, error) {
	m, err := t.RequireMember(e.Aggregate)
	if err != nil {
		return nil, err
	}

	return m.Codec.DecodeEvent(e)
}

// At returns the address of a stream of this type. It ignores the tenant argument unless the type has tenants.
func (t *Type) At(tenant string, id event.StreamID) event.Address {
	if !t.Tenanted {
		tenant = ""
	}

	return event.Address{Tenant: tenant, Boundary: t.Boundary, Aggregate: t.Name, Stream: id}
}

// RecordKey returns the Kafka key of a stream of this type or log.
func (t *Type) RecordKey(stream event.Address) string { return wire.RecordKey(stream, t.Keyed) }

// PartitionKey returns the partition key of a stream of this type or log. It is empty outside of a keyed boundary.
func (t *Type) PartitionKey(id event.StreamID) event.StreamID {
	if !t.Keyed {
		return ""
	}

	return id.PartitionKey()
}

// Tenant returns the tenant that the caller in ctx acts for, or "" if the type has no tenants. All code that acts for a
// caller must obtain the tenant here. A caller without a tenant then gets event.ErrNoTenant instead of access to all
// tenants.
func (t *Type) Tenant(ctx context.Context) (string, error) {
	if !t.Tenanted {
		return "", nil
	}

	return TenantOf(ctx, t.Plural)
}

// TenantOf returns the tenant of the caller in ctx. If there is none, the error wraps event.ErrNoTenant and names what
// the caller tried to access. The resources argument is that name: a plural noun such as "orders".
func TenantOf(ctx context.Context, resources string) (string, error) {
	tenant := principal.Tenant(ctx)
	if tenant == "" {
		return "", fmt.Errorf("%w: %s belong to tenants: a user needs Principal.Tenant, and a service names one "+
			"with principal.WithTenant", event.ErrNoTenant, resources)
	}

	return tenant, event.CheckTenant(tenant)
}

// Caller returns the principal whose permissions apply to streams of this type. If the type has tenants, that is p
// itself. Otherwise the ID and the roles of p are qualified, so that they cannot be confused with those of other
// tenants (see principal.Principal.OutsideTenant).
func (t *Type) Caller(p principal.Principal) principal.Principal {
	if t.Tenanted {
		return p
	}

	return p.OutsideTenant()
}
