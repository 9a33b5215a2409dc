package aggregates

// Holder stores the result of building an aggregate type. decider.Aggregate embeds a Holder. Because Holder has no
// exported fields or methods, the engines (such as the command processor) can reach the Type through [TypeOf], but
// applications cannot.
type Holder struct {
	typ *Type
	err error
}

// NewHolder returns a Holder for an aggregate type, or for the error that prevented building it.
func NewHolder(typ *Type, err error) Holder { return Holder{typ: typ, err: err} }

// erasedType returns the Type, in which commands, events and states have the Go type any.
func (h Holder) erasedType() (*Type, error) { return h.typ, h.err }

// Definition is a *decider.Aggregate with any type of state.
type Definition interface {
	erasedType() (*Type, error)
}

// TypeOf returns a *decider.Aggregate as the engines use it, with the Go type any in place of its command, event and
// state types. If the aggregate's options are invalid, the error wraps event.ErrConfig and describes each mistake.
func TypeOf(aggregate Definition) (*Type, error) { return aggregate.erasedType() }

// MustTypeOf is like [TypeOf], but panics if the aggregate is invalid. Use it in tests, and for aggregates that are
// part of cqrsflow.
func MustTypeOf(aggregate Definition) *Type {
	typ, err := TypeOf(aggregate)
	if err != nil {
		panic(err)
	}

	return typ
}
