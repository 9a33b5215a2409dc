package command

import (
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// Aggregate finds a registered aggregate type by its name or its plural.
func (e *Env) Aggregate(name string) (*aggregates.Type, error) {
	if t, ok := e.Program.Lookup(name); ok {
		return t, nil
	}
	return nil, UsageError{Err: fmt.Errorf("unknown aggregate type %q; there are %s", name, strings.Join(e.Program.Names(), ", "))}
}

// Target parses a stream such as "order/o-1".
func (e *Env) Target(s string) (*aggregates.Type, event.StreamID, error) {
	name, id, ok := strings.Cut(s, "/")
	if !ok {
		return nil, "", UsageError{Err: fmt.Errorf("%q is not a stream; write AGGREGATE/ID, such as order/o-1", s)}
	}
	t, err := e.Aggregate(name)
	if err != nil {
		return nil, "", err
	}
	stream, err := event.ParseStreamID(id)
	if err != nil {
		return nil, "", UsageError{Err: err}
	}
	return t, stream, nil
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
	return aggregates.Command{}, UsageError{Err: fmt.Errorf("%s has no command %q; it has %s", t.Name, name, strings.Join(names, ", "))}
}
