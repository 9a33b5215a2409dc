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

// A log is a set of topics: those of an aggregate type, or those that the types of a consistency boundary share.
// Engines that work on topics get a boundary as one Type with Members, because to them it is one aggregate: it has one
// order and one writer for each tenant.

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
			l.unite()
		}

		step := slices.IndexFunc(l.Commands, func(c Command) bool { return c.Step })
		if step >= 0 && !slices.ContainsFunc(l.Commands, func(c Command) bool { return c.Transaction }) {
			return nil, fmt.Errorf("%w: %s is a decider.Step, but %q has no transaction: check the name in "+
				"decider.Boundary, and that the program gets the result of With(decider.Transaction(…))",
				event.ErrConfig, l.Commands[step].Type, l.Name)
		}
	}

	return logs, nil
}

// unite fills a boundary from its members. Its version changes with theirs and with their unique fields, so that its
// stores are rebuilt.
func (t *Type) unite() {
	slices.SortFunc(t.Members, func(a, b *Type) int { return strings.Compare(a.Name, b.Name) })
	t.Messages = map[string]protoreflect.MessageType{}
	sum := crc32.NewIEEE()
	for _, m := range t.Members {
		t.Commands = append(t.Commands, m.Commands...)
		t.Events = append(t.Events, m.Events...)
		t.Appended = append(t.Appended, m.Appended...)
		maps.Copy(t.Messages, m.Messages)
		fmt.Fprintln(sum, m.Name, m.Version)
		for _, u := range m.Unique {
			fmt.Fprintln(sum, u.Field, u.IgnoreCase)
			if u.IgnoreCase {
				// Stores with another form of the values must be rebuilt.
				fmt.Fprintln(sum, "NFKC_Casefold without controls and U+2800")
			}
		}
	}

	t.Version = sum.Sum32()
	t.Events = slices.Compact(slices.Sorted(slices.Values(t.Events)))
	t.Appended = slices.Compact(slices.Sorted(slices.Values(t.Appended)))
}

// LogOf returns the log with a name, or the one that has an aggregate type of that name, or nil.
func LogOf(logs []*Type, name string) *Type {
	for _, l := range logs {
		if l.Name == name || l.Member(name) != nil {
			return l
		}
	}

	return nil
}

// Log returns the name of the log that has the type's streams.
func (t *Type) Log() string { return cmp.Or(t.Boundary, t.Name) }

// Member returns the aggregate type with a name that has its streams in this log, or nil.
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

// RequireMember returns the aggregate type of a stream in this log. Its error wraps event.ErrUnknownType.
func (t *Type) RequireMember(aggregate string) (*Type, error) {
	if m := t.Member(aggregate); m != nil {
		return m, nil
	}

	return nil, fmt.Errorf("%w: the boundary %s has no aggregate type %.60q", event.ErrUnknownType, t.Name, aggregate)
}

// DecodeEvent is Codec.DecodeEvent for any event in this log.
func (t *Type) DecodeEvent(e *event.Envelope) (any, error) {
	m, err := t.RequireMember(e.Aggregate)
	if err != nil {
		return nil, err
	}

	return m.Codec.DecodeEvent(e)
}

// At returns the address of a stream in a tenant, which is ignored unless the type has tenants.
func (t *Type) At(tenant string, id event.StreamID) event.Address {
	if !t.Tenanted {
		tenant = ""
	}

	return event.Address{Tenant: tenant, Boundary: t.Boundary, Aggregate: t.Name, Stream: id}
}

// Tenant returns the tenant whose streams of this type the caller in ctx means; empty if the type has no tenants.
// Everything that acts for a caller gets the tenant here, so that it fails with event.ErrNoTenant instead of reaching
// all tenants.
func (t *Type) Tenant(ctx context.Context) (string, error) {
	if !t.Tenanted {
		return "", nil
	}

	return TenantOf(ctx, t.Plural)
}

// TenantOf returns the tenant of the caller in ctx, or an error that says that what belongs to tenants.
func TenantOf(ctx context.Context, what string) (string, error) {
	tenant := principal.Tenant(ctx)
	if tenant == "" {
		return "", fmt.Errorf("%w: %s belong to tenants: a user needs Principal.Tenant, and a service names one "+
			"with principal.WithTenant", event.ErrNoTenant, what)
	}

	return tenant, event.CheckTenant(tenant)
}

// Caller returns a principal as it counts for streams of this type.
func (t *Type) Caller(p principal.Principal) principal.Principal {
	if t.Tenanted {
		return p
	}

	return p.OutsideTenant()
}
