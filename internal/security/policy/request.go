package policy

import (
	"fmt"

	"github.com/cedar-policy/cedar-go"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// Request is a command and its principal.
type Request struct {
	// Principal is the zero value if the command is not signed.
	Principal principal.Principal
	// Command is the command's type, such as "order.v1.PayOrder". It implies the aggregate.
	Command string
	Stream  event.StreamID
	// Exists reports whether the stream has events. Attributes are those of its state, as the aggregate's registration
	// returns them.
	Exists     bool
	Attributes map[string]any
	// Owner is the user that the command makes the owner; empty for none.
	Owner string
	// Backdated reports whether the command sets its own time.
	Backdated bool
}

// evaluation is a request with its entities, as Cedar evaluates it.
type evaluation struct {
	request cedar.Request
	who     cedar.Entity
	what    cedar.Entity
	actions map[cedar.EntityUID]cedar.Entity
}

// Get finds an entity. Roles are not found, and need not be: they have neither attributes nor parents.
func (w *evaluation) Get(id cedar.EntityUID) (cedar.Entity, bool) {
	switch id {
	case w.who.UID:
		return w.who, true
	case w.what.UID:
		return w.what, true
	}

	e, ok := w.actions[id]
	return e, ok
}

// commandEvaluation returns the world of a command. It fails if the vocabulary does not have the command, or if the
// attributes are not as declared, because the policies were checked for the declared ones.
func (v *Vocabulary) commandEvaluation(r *Request, anonymous []string) (*evaluation, error) {
	aggregate, ok := v.commands[r.Command]
	if !ok {
		return nil, fmt.Errorf("%w: there is no command %q", event.ErrUnknownType, r.Command)
	}

	res := v.resources[aggregate]
	attributes := cedar.RecordMap{attrExists: cedar.Boolean(r.Exists)}
	for name, typ := range res.attributes {
		value, ok := valueOf(typ, r.Attributes[name])
		if !ok {
			return nil, fmt.Errorf("%w: the attribute %s of %s/%s is %T; the initial state has a %s",
				event.ErrInvalid, name, aggregate, r.Stream, r.Attributes[name], typ)
		}

		attributes[cedar.String(name)] = value
	}

	owner, _ := r.Attributes[attrOwner].(string)
	if res.ownedByID {
		owner = string(r.Stream)
	}
	if res.owned && owner != "" {
		attributes[attrOwner] = uid(typeUser, owner)
	}

	context := cedar.RecordMap{attrBackdated: cedar.Boolean(r.Backdated)}
	if r.Owner != "" {
		context[attrOwner] = uid(typeUser, r.Owner)
	}

	return v.newEvaluation(r.Principal, anonymous, r.Command, cedar.Entity{
		UID:        uid(res.typ, string(r.Stream)),
		Attributes: cedar.NewRecord(attributes),
	}, context), nil
}

// queryEvaluation returns the world of a query for the principal's own rows, or for those of others.
func (v *Vocabulary) queryEvaluation(
	p principal.Principal,
	anonymous []string,
	query string,
	own bool,
) (*evaluation, error) {
	model, ok := v.queries[query]
	if !ok {
		return nil, fmt.Errorf("%w: there is no query %q", event.ErrUnknownType, query)
	}

	return v.newEvaluation(p, anonymous, query, cedar.Entity{UID: uid(typeReadModel, model)},
		cedar.RecordMap{attrOwn: cedar.Boolean(own)}), nil
}

func (v *Vocabulary) newEvaluation(
	p principal.Principal,
	anonymous []string,
	action string,
	what cedar.Entity,
	context cedar.RecordMap,
) *evaluation {
	id := uid(typeAnonymous, "anonymous")
	roles := anonymous
	switch p.Kind {
	case principal.User:
		id, roles = uid(typeUser, p.ID), p.Roles
	case principal.Service:
		id, roles = uid(typeService, p.ID), p.Roles
	}

	parents := make([]cedar.EntityUID, len(roles))
	for i, r := range roles {
		parents[i] = uid(typeRole, r)
	}

	return &evaluation{
		request: cedar.Request{
			Principal: id,
			Action:    uid(typeAction, action),
			Resource:  what.UID,
			Context:   cedar.NewRecord(context),
		},
		who: cedar.Entity{UID: id, Parents: cedar.NewEntityUIDSet(parents...)}, what: what, actions: v.actions,
	}
}

func valueOf(typ string, value any) (cedar.Value, bool) {
	switch x := value.(type) {
	case string:
		return cedar.String(x), typ == "String"
	case bool:
		return cedar.Boolean(x), typ == "Bool"
	case int64:
		return cedar.Long(x), typ == "Long"
	}

	return nil, false
}
