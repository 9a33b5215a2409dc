package policy

import (
	"fmt"

	"github.com/cedar-policy/cedar-go"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Request is a command and its principal.
type Request struct {
	// Principal is the zero value if the command is not signed.
	Principal principal.Principal
	// Command is the command's type, such as "order.v1.PayOrder".
	Command string
	// Tenant, Aggregate and Stream identify the stream. Tenant is empty if the stream belongs to no tenant.
	Tenant    string
	Aggregate string
	Stream    event.StreamID
	// Exists reports whether an event has created the stream.
	Exists bool
	// Facts is called only if a policy that reads the stream applies to the principal and the command.
	Facts func() aggregates.Facts
	// Backdated reports whether the command sets the effective time of its events.
	Backdated bool
	// Body is read only if a policy that names its fields applies to the principal and the command.
	Body proto.Message
	// AnyBody asks whether the command could be permitted with some body. It is only for predictions.
	AnyBody bool
}

// evaluation is the input for Cedar: a request, and the entities that the request refers to.
type evaluation struct {
	request   cedar.Request
	principal cedar.Entity
	resource  cedar.Entity
	actions   map[cedar.EntityUID]cedar.Entity
}

// Get implements cedar.EntityGetter. It does not find roles, which is harmless because roles have neither attributes
// nor parents.
func (e *evaluation) Get(id cedar.EntityUID) (cedar.Entity, bool) {
	switch id {
	case e.principal.UID:
		return e.principal, true
	case e.resource.UID:
		return e.resource, true
	}

	action, ok := e.actions[id]
	return action, ok
}

// commandEvaluation returns the evaluation of a command, with the selected fields of its body. It fails if the
// vocabulary does not contain the command. It also fails if the attributes differ from their declaration, because the
// policies were validated against the declaration.
func (v *Vocabulary) commandEvaluation(
	request *Request, fields selection, anonymousRoles []string,
) (*evaluation, error) {
	aggregate, ok := v.commands[request.Command]
	if !ok {
		return nil, fmt.Errorf("%w: there is no command %q", event.ErrUnknownType, request.Command)
	}

	command, err := fields.read(request.Body)
	if err != nil {
		return nil, err
	}

	return v.streamEvaluation(request, aggregate, command, anonymousRoles)
}

// anyStreamEvaluation returns an evaluation of a known command that suffices for policies that read no stream.
func (v *Vocabulary) anyStreamEvaluation(
	p principal.Principal, anonymousRoles []string, command string, context cedar.RecordMap,
) *evaluation {
	anyStream := cedar.Entity{UID: uid(v.resources[v.commands[command]].typ, "")}
	return v.newEvaluation(p, anonymousRoles, command, anyStream, context)
}

// streamEvaluation implements commandEvaluation for a resource of the given aggregate.
func (v *Vocabulary) streamEvaluation(
	request *Request, aggregate string, command cedar.Record, anonymousRoles []string,
) (*evaluation, error) {
	declared := v.resources[aggregate]
	facts := request.Facts()
	attributes := cedar.RecordMap{attrExists: cedar.Boolean(request.Exists)}
	for name, typ := range declared.attributes {
		value, ok := valueOf(typ, facts.Attributes[name])
		if !ok {
			return nil, fmt.Errorf("%w: the attribute %s of %s/%s is %T; the initial state has a %s",
				event.ErrInvalid, name, aggregate, request.Stream, facts.Attributes[name], typ)
		}

		attributes[cedar.String(name)] = value
	}

	context := cedar.RecordMap{
		attrBackdated: cedar.Boolean(request.Backdated),
		attrTenant:    cedar.String(request.Tenant),
		attrCommand:   command,
	}
	for _, relation := range declared.relations {
		v.setRelation(attributes, relation, facts.Members[relation])
		if users, isAssigned := facts.Assigned[relation]; isAssigned {
			v.setRelation(context, relation, users)
		}
	}

	id := string(request.Stream)
	if declared.typ == typePersonalData {
		id = event.Address{Tenant: request.Tenant, Aggregate: request.Aggregate, Stream: request.Stream}.String()
	}

	stream := cedar.Entity{UID: uid(declared.typ, id), Attributes: cedar.NewRecord(attributes)}
	return v.newEvaluation(request.Principal, anonymousRoles, request.Command, stream, context), nil
}

// queryEvaluation returns the evaluation of a query for a row. The principal is in the given relations of that row, and
// in no others.
func (v *Vocabulary) queryEvaluation(
	p principal.Principal,
	anonymous []string,
	query string,
	in []string,
) (*evaluation, error) {
	model, ok := v.queries[query]
	if !ok {
		return nil, fmt.Errorf("%w: there is no query %q", event.ErrUnknownType, query)
	}

	// All read models have the same entity type, so each has the attributes for the relations of all.
	attributes := cedar.RecordMap{}
	for relation := range v.relations {
		v.setRelation(attributes, relation, nil)
	}

	for _, relation := range in {
		v.setRelation(attributes, relation, []string{p.ID})
	}

	row := cedar.Entity{UID: uid(typeReadModel, model.Name), Attributes: cedar.NewRecord(attributes)}
	return v.newEvaluation(p, anonymous, query, row, nil), nil
}

// setRelation sets the attribute for a relation to a set of users, or to one user. If a relation for one user is empty,
// it sets no attribute (see Vocabulary.forEvaluation).
func (v *Vocabulary) setRelation(attributes cedar.RecordMap, relation string, users []string) {
	if many := v.relations[relation]; !many {
		if len(users) > 0 {
			attributes[cedar.String(relation)] = uid(typeUser, users[0])
		}

		return
	}

	values := make([]cedar.Value, len(users))
	for i, user := range users {
		values[i] = uid(typeUser, user)
	}

	attributes[cedar.String(relation)] = cedar.NewSet(values...)
}

// newEvaluation builds the Cedar request and its entities. The anonymous argument lists the roles that apply if p is
// neither a user nor a service.
func (v *Vocabulary) newEvaluation(
	p principal.Principal,
	anonymous []string,
	action string,
	resource cedar.Entity,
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
			Resource:  resource.UID,
			Context:   cedar.NewRecord(context),
		},
		principal: cedar.Entity{UID: id, Parents: cedar.NewEntityUIDSet(parents...)},
		resource:  resource,
		actions:   v.actions,
	}
}

// valueOf converts an attribute to a Cedar value, and reports whether the value has the Cedar type typ.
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
