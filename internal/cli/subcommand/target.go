package subcommand

import (
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// Aggregate finds a registered aggregate type by its name or its plural.
func (e *Env) Aggregate(name string) (*aggregates.Type, error) {
	if t, ok := e.Program.Lookup(name); ok {
		return t, nil
	}

	return nil, UsageError{
		Err: fmt.Errorf("unknown aggregate type %q; there are %s", name, strings.Join(e.Program.TypeNames(), ", ")),
	}
}

// Target parses a stream such as "order/o-1" or, with tenants, "acme/order/o-1". From then on, the command acts in that
// tenant.
func (e *Env) Target(s string) (*aggregates.Type, event.Address, error) {
	parts := strings.Split(s, "/")
	if len(parts) != 2 && len(parts) != 3 {
		return nil, event.Address{}, UsageError{
			Err: fmt.Errorf("%q is not a stream; write AGGREGATE/ID, such as order/o-1", s),
		}
	}

	name := parts[len(parts)-2]
	id := parts[len(parts)-1]
	t, err := e.Aggregate(name)
	if err != nil {
		return nil, event.Address{}, err
	}

	at := t.At(parts[0], event.StreamID(id))
	switch {
	case t.Tenanted && (len(parts) == 2 || parts[0] == ""):
		err = fmt.Errorf("%s belong to tenants; write TENANT/%s/%s", t.Plural, name, id)
	case !t.Tenanted && len(parts) == 3:
		err = fmt.Errorf("%s have no tenants; write %s/%s", t.Plural, name, id)
	default:
		err = at.Check()
	}

	if err != nil {
		return nil, at, UsageError{Err: err}
	}

	e.Ctx = principal.WithTenant(e.Ctx, at.Tenant)
	return t, at, nil
}

// CommandType finds a command of an aggregate type by its name or its wire type.
func CommandType(t *aggregates.Type, name string) (aggregates.Command, error) {
	var names []string
	for _, c := range t.Commands {
		if name == c.Name || name == c.Type {
			return c, nil
		}

		names = append(names, c.Name)
	}

	return aggregates.Command{}, UsageError{
		Err: fmt.Errorf("%s has no command %q; it has %s", t.Name, name, strings.Join(names, ", ")),
	}
}
