package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/x/exp/schema"
	"github.com/cedar-policy/cedar-go/x/exp/schema/validate"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// Names that every vocabulary has.
const (
	typeRole      = "Role"
	typeUser      = "User"
	typeService   = "Service"
	typeAnonymous = "Anonymous"
	typeReadModel = "ReadModel"
	typeAction    = "Action"

	groupCommands = "commands"
	groupQueries  = "queries"
	groupRead     = "read"
	groupHistory  = "history"
	groupRepair   = "repair"

	// pipeline stands for what happens between commands and read models.
	pipeline = "pipeline"

	attrExists    = "exists"
	attrOwner     = "owner"
	attrBackdated = "backdated"
	attrOwn       = "own"
)

// Vocabulary has everything that policies can refer to: principals, actions, resources and their attributes. It is
// immutable, and safe for concurrent use.
type Vocabulary struct {
	text      string
	validator *validate.Validator
	// actions has the entities of commands, queries and groups, by ID.
	actions map[cedar.EntityUID]cedar.Entity
	// resources has the entity types of the aggregates, by the names of the aggregates.
	resources map[string]resource
	// commands has the aggregate's name by command type, queries the read model's name by query type.
	commands, queries map[string]string
}

// resource is an aggregate as policies see it.
type resource struct {
	typ cedar.EntityType
	// attributes has the Cedar types of the registered attributes by name, without the owner.
	attributes map[string]string
	// owned reports whether streams have owners, byID that the owner has the stream's ID.
	owned, ownedByID bool
}

// NewVocabulary returns the vocabulary for the aggregates. It has one entity type per aggregate and one action per
// command. For queries, it has the action "<plural>.read" for the present and "<plural>.history" for the past.
// readModels are further read models, such as "daily_sales". Errors wrap event.ErrConfig.
func NewVocabulary(types []*aggregates.Type, readModels ...string) (*Vocabulary, error) {
	v := &Vocabulary{
		actions:   map[cedar.EntityUID]cedar.Entity{},
		resources: map[string]resource{},
		commands:  map[string]string{},
		queries:   map[string]string{},
	}
	var b strings.Builder
	fmt.Fprintf(&b, "// Principals.\nentity %s;\nentity %s, %s, %s in [%[1]s];\n\n",
		typeRole, typeUser, typeService, typeAnonymous)
	fmt.Fprintf(&b, "// What queries read.\nentity %s;\n\n", typeReadModel)
	v.declareGroup(&b, groupCommands)
	v.declareGroup(&b, groupQueries)
	v.declareGroup(&b, groupRead, groupQueries)
	v.declareGroup(&b, groupHistory, groupQueries)
	for _, t := range types {
		r, err := resourceOf(t)
		if err != nil {
			return nil, err
		}

		v.resources[t.Name] = r
		v.declareAggregate(&b, t, r)
	}

	for _, name := range readModels {
		fmt.Fprintln(&b)
		v.declareQuery(&b, name, groupRead)
	}

	fmt.Fprint(&b, "\n// What happens between commands and read models. Repairing is retrying and rebuilding.\n")
	v.declareGroup(&b, groupRepair)
	v.declareQuery(&b, pipeline, groupRead)
	v.declareQuery(&b, pipeline, groupRepair)
	v.text = b.String()
	var s schema.Schema
	if err := s.UnmarshalCedar([]byte(v.text)); err != nil {
		return nil, fmt.Errorf("%w: policies: the schema of the aggregates: %w", event.ErrConfig, err)
	}

	resolved, err := s.Resolve()
	if err != nil {
		return nil, fmt.Errorf("%w: policies: the schema of the aggregates: %w", event.ErrConfig, err)
	}

	v.validator = validate.New(resolved)
	return v, nil
}

// Schema returns the vocabulary as a Cedar schema, for editors and other tools.
func (v *Vocabulary) Schema() string { return v.text }

// Queries returns the query types that Scope accepts, sorted.
func (v *Vocabulary) Queries() []string { return slices.Sorted(maps.Keys(v.queries)) }

// Commands returns the command types, sorted.
func (v *Vocabulary) Commands() []string { return slices.Sorted(maps.Keys(v.commands)) }

func (v *Vocabulary) declareAggregate(b *strings.Builder, t *aggregates.Type, r resource) {
	fmt.Fprintf(b, "\n// The aggregate %s.\nentity %s = {\n  %s: Bool,\n", t.Name, r.typ, attrExists)
	if r.owned {
		fmt.Fprintf(b, "  %s?: %s,\n", attrOwner, typeUser)
	}

	for _, name := range slices.Sorted(maps.Keys(r.attributes)) {
		fmt.Fprintf(b, "  %q: %s,\n", name, r.attributes[name])
	}

	b.WriteString("};\n")
	all := t.Name + "." + groupCommands
	v.declareGroup(b, all, groupCommands)
	for _, c := range t.Commands {
		v.commands[c.Type] = t.Name
		v.declareAction(b, c.Type, all)
		fmt.Fprintf(b, " appliesTo {\n  principal: [%s, %s, %s], resource: [%s], context: {%s?: %s, %s: Bool}\n};\n",
			typeUser, typeService, typeAnonymous, r.typ, attrOwner, typeUser, attrBackdated)
	}

	v.declareQuery(b, t.Plural, groupRead)
	v.declareQuery(b, t.Plural, groupHistory)
}

// declareQuery declares the action of reading a read model. Its context tells whether the rows are the principal's own.
func (v *Vocabulary) declareQuery(b *strings.Builder, model, group string) {
	id := model + "." + group
	v.queries[id] = model
	v.declareAction(b, id, group)
	fmt.Fprintf(b, " appliesTo {\n  principal: [%s, %s, %s], resource: [%s], context: {%s: Bool}\n};\n",
		typeUser, typeService, typeAnonymous, typeReadModel, attrOwn)
}

func (v *Vocabulary) declareGroup(b *strings.Builder, id string, in ...string) {
	v.declareAction(b, id, in...)
	b.WriteString(";\n")
}

func (v *Vocabulary) declareAction(b *strings.Builder, id string, in ...string) {
	parents := make([]cedar.EntityUID, len(in))
	quoted := make([]string, len(in))
	for i, p := range in {
		parents[i] = uid(typeAction, p)
		quoted[i] = fmt.Sprintf("%q", p)
	}

	// Cedar looks up an action's ancestors one by one, so groups are entities, too.
	v.actions[uid(typeAction, id)] = cedar.Entity{UID: uid(typeAction, id), Parents: cedar.NewEntityUIDSet(parents...)}
	fmt.Fprintf(b, "action %q", id)
	if len(in) > 0 {
		fmt.Fprintf(b, " in [%s]", strings.Join(quoted, ", "))
	}
}

// resourceOf derives an aggregate's attributes and their types from its initial state.
func resourceOf(t *aggregates.Type) (resource, error) {
	r := resource{typ: entityType(t.Name), attributes: map[string]string{}, owned: t.OwnedByID, ownedByID: t.OwnedByID}
	for name, value := range t.Attributes(t.Initial()) {
		typ := ""
		switch value.(type) {
		case string:
			typ = "String"
		case bool:
			typ = "Bool"
		case int64:
			typ = "Long"
		}

		switch {
		case name == attrOwner && typ == "String":
			r.owned = true
			continue
		case name == attrOwner, name == attrExists, typ == "":
			return r, fmt.Errorf("%w: policies: the attribute %q of the aggregate %s is a %T; attributes must be a "+
				"string, bool or int64, the owner a string, and none may be called %s",
				event.ErrConfig, name, t.Name, value, attrExists)
		}

		r.attributes[name] = typ
	}

	return r, nil
}

// entityType turns "email-claim" into "email_claim". Only the types of principals are capitalized, so the principal
// User::"u-1" and the stream user::"u-1" are different entities.
func entityType(aggregate string) cedar.EntityType {
	return cedar.EntityType(strings.ReplaceAll(aggregate, "-", "_"))
}

func uid(typ cedar.EntityType, id string) cedar.EntityUID {
	return cedar.NewEntityUID(typ, cedar.String(id))
}
