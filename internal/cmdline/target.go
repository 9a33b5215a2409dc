package cmdline

import (
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Aggregate finds a registered aggregate type by its name or its plural.
func (e *Env) Aggregate(name string) (*aggregates.Type, error) {
	if aggregate, ok := e.Program.Lookup(name); ok {
		return aggregate, nil
	}

	return nil, UsageErrorf("unknown aggregate type %q; there are %s", name, strings.Join(e.Program.TypeNames(), ", "))
}

// Target parses a stream such as "order/o-1" or, with tenants, "acme/order/o-1". It also stores the tenant in e.Ctx, so
// that later requests of the subcommand use that tenant.
func (e *Env) Target(text string) (*aggregates.Type, event.Address, error) {
	parts := strings.Split(text, "/")
	if len(parts) != 2 && len(parts) != 3 {
		return nil, event.Address{}, UsageErrorf("%q is not a stream; write AGGREGATE/ID, where AGGREGATE is one of %s",
			text, strings.Join(e.Program.TypeNames(), ", "))
	}

	hasTenant := len(parts) == 3
	name := parts[len(parts)-2]
	id := parts[len(parts)-1]
	aggregate, err := e.Aggregate(name)
	if err != nil {
		return nil, event.Address{}, err
	}

	// parts[0] is the tenant only if hasTenant is true. Otherwise, At ignores it (for a type without tenants), or the
	// switch below reports the missing tenant.
	address := aggregate.At(parts[0], event.StreamID(id))
	switch {
	case aggregate.Tenanted && (!hasTenant || parts[0] == ""):
		err = fmt.Errorf("%s belong to tenants; write TENANT/%s/%s", aggregate.Plural, name, id)
	case !aggregate.Tenanted && hasTenant:
		err = fmt.Errorf("%s have no tenants; write %s/%s", aggregate.Plural, name, id)
	default:
		err = address.Check()
	}

	if err != nil {
		return nil, address, UsageError{Err: err}
	}

	e.Ctx = principal.WithTenant(e.Ctx, address.Tenant)
	return aggregate, address, nil
}

// CommandType finds a command of an aggregate type by its short name, such as "pay", or by its full type name, such as
// "order.v1.PayOrder".
func CommandType(aggregate *aggregates.Type, name string) (aggregates.Command, error) {
	var names []string
	for _, command := range aggregate.OwnCommands() {
		if name == command.Name || name == command.Type {
			return command, nil
		}

		names = append(names, command.Name)
	}

	return aggregates.Command{}, UsageErrorf(
		"%s has no command %q; it has %s", aggregate.Name, name, strings.Join(names, ", "))
}
