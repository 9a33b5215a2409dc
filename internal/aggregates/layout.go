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
)

// A log is a set of topics. It belongs either to one aggregate type, or to all types of a consistency boundary. Engines
// that work on topics receive a boundary as one Type with Members. They can treat the boundary like a single aggregate,
// because it has one order of events and one writer for each tenant.

// Logs returns a Type for each log, in the order of the aggregate types. Errors wrap event.ErrConfig.
func Logs(types []*Type) (logs []*Type, err error) {
	for _, t := range types {
		i := slices.IndexFunc(logs, func(l *Type) bool { return l.Name == t.Log() })
		switch {
		case slices.ContainsFunc(types, func(other *Type) bool { return other.Name == t.Boundary }):
			return nil, fmt.Errorf("%w: the boundary %q of %s needs another name: an aggregate type has this one",
				event.ErrConfig, t.Boundary, t.Name)
		case t.Boundary == "":
			logs = append(logs, t)
		case i < 0:
			logs = append(logs, &Type{Name: t.Boundary, Plural: t.Boundary, Tenanted: t.Tenanted, Members: []*Type{t}})
		case logs[i].Tenanted != t.Tenanted:
			return nil, fmt.Errorf("%w: the boundary %q has %s and %s, but only one of them is decider.Shared: "+
				"nothing is atomic across tenants, so move one out",
				event.ErrConfig, t.Boundary, logs[i].Members[0].Name, t.Name)
		default:
			logs[i].Members = append(logs[i].Members, t)
		}
	}

	for _, l := range logs {
		if l.Members != nil {
			l.mergeMembers()
		}

		step := slices.IndexFunc(l.Commands, func(c Command) bool { return c.Step })
		hasTransaction := slices.ContainsFunc(l.Commands, func(c Command) bool { return c.Transaction })
		if step >= 0 && !hasTransaction {
			return nil, fmt.Errorf("%w: %s is a decider.Step, but %q has no transaction: check the name in "+
				"decider.Boundary, and that the program gets the result of With(decider.Transaction(…))",
				event.ErrConfig, l.Commands[step].Type, l.Name)
		}
	}

	return logs, nil
}

// mergeMembers computes the fields of a boundary from its members. The boundary's Version is a checksum of the members'
// versions and unique fields, so that a change to either rebuilds the boundary's stores.
func (t *Type) mergeMembers() {
	slices.SortFunc(t.Members, func(a, b *Type) int { return strings.Compare(a.Name, b.Name) })
	t.Messages = map[string]protoreflect.MessageType{}
	sum := crc32.NewIEEE()
	for _, member := range t.Members {
		t.Commands = append(t.Commands, member.Commands...)
		t.Events = append(t.Events, member.Events...)
		t.Appended = append(t.Appended, member.Appended...)
		maps.Copy(t.Messages, member.Messages)
		fmt.Fprintln(sum, member.Name, member.Version)
		for _, u := range member.Unique {
			fmt.Fprintln(sum, u.Field, u.IgnoreCase)
			if u.IgnoreCase {
				// This text names the normalization in Caseless. Changing it rebuilds the stores.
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

// At returns the address of a stream of this type. It ignores tenant unless the type has tenants.
func (t *Type) At(tenant string, id event.StreamID) event.Address {
	if !t.Tenanted {
		tenant = ""
	}

	return event.Address{Tenant: tenant, Boundary: t.Boundary, Aggregate: t.Name, Stream: id}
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

// TenantOf returns the tenant of the caller in ctx. If there is none, the error wraps event.ErrNoTenant and mentions
// resources, a plural noun such as "orders".
func TenantOf(ctx context.Context, resources string) (string, error) {
	tenant := principal.Tenant(ctx)
	if tenant == "" {
		return "", fmt.Errorf("%w: %s belong to tenants: a user needs Principal.Tenant, and a service names one "+
			"with principal.WithTenant", event.ErrNoTenant, resources)
	}

	return tenant, event.CheckTenant(tenant)
}

// Caller returns the form of a principal that applies to streams of this type (see principal.Principal.OutsideTenant).
func (t *Type) Caller(p principal.Principal) principal.Principal {
	if t.Tenanted {
		return p
	}

	return p.OutsideTenant()
}
