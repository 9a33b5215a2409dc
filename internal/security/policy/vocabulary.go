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

// Names that every vocabulary contains.
const (
	// typeRole and the following constants are Cedar entity types.
	typeRole      = "Role"
	typeUser      = "User"
	typeService   = "Service"
	typeAnonymous = "Anonymous"
	typeReadModel = "ReadModel"
	typeAction    = "Action"

	// groupCommands and the following constants are groups of actions.
	groupCommands = "commands"
	groupQueries  = "queries"
	groupRead     = "read"
	groupHistory  = "history"
	groupRepair   = "repair"

	// pipeline is the resource for the status and repair of everything between commands and read models.
	pipeline = "pipeline"

	// attrExists and the following constants are attributes of resources and of the request context.
	attrExists    = "exists"
	attrOwner     = "owner"
	attrBackdated = "backdated"
	attrOwn       = "own"
)

// Vocabulary contains everything that policies can refer to: principals, actions, resources and their attributes. It is
// immutable, and safe for concurrent use.
type Vocabulary struct {
	// text is the Cedar schema.
	text      string
	validator *validate.Validator
	// actions contains the entities of commands, queries and groups, by ID.
	actions map[cedar.EntityUID]cedar.Entity
	// resources maps the name of an aggregate to its resource.
	resources map[string]resource
	// commands maps a command type to the aggregate's name. queries maps a query type to the read model's name.
	commands, queries map[string]string
}

// resource describes an aggregate for policies.
type resource struct {
	typ cedar.EntityType
	// attributes maps the name of each registered attribute, except the owner, to its Cedar type.
	attributes map[string]string
	// owned reports whether streams have owners. ownedByID reports whether the owner's ID is the stream's ID.
	owned, ownedByID bool
}

// NewVocabulary returns the vocabulary for the aggregates. It contains one entity type per aggregate and one action per
// command. For queries, it contains the action "<plural>.read" for the current state and "<plural>.history" for past
// states. readModels names additional read models, such as "daily_sales". Errors wrap event.ErrConfig.
func NewVocabulary(types []*aggregates.Type, readModels ...string) (*Vocabulary, error) {
	vocabulary := &Vocabulary{
		actions:   map[cedar.EntityUID]cedar.Entity{},
		resources: map[string]resource{},
		commands:  map[string]string{},
		queries:   map[string]string{},
	}
	var text strings.Builder
	fmt.Fprintf(&text, "// Principals.\nentity %s;\nentity %s, %s, %s in [%[1]s];\n\n",
		typeRole, typeUser, typeService, typeAnonymous)
	fmt.Fprintf(&text, "// The resource of a query.\nentity %s;\n\n", typeReadModel)
	vocabulary.declareGroup(&text, groupCommands)
	vocabulary.declareGroup(&text, groupQueries)
	vocabulary.declareGroup(&text, groupRead, groupQueries)
	vocabulary.declareGroup(&text, groupHistory, groupQueries)
	for _, t := range types {
		r, err := resourceOf(t)
		if err != nil {
			return nil, err
		}

		vocabulary.resources[t.Name] = r
		vocabulary.declareAggregate(&text, t, r)
	}

	for _, name := range readModels {
		fmt.Fprintln(&text)
		vocabulary.declareQuery(&text, name, groupRead)
	}

	fmt.Fprint(&text, "\n// The pipeline between commands and read models. To repair is to retry or to rebuild.\n")
	vocabulary.declareGroup(&text, groupRepair)
	vocabulary.declareQuery(&text, pipeline, groupRead)
	vocabulary.declareQuery(&text, pipeline, groupRepair)
	vocabulary.text = text.String()

	var parsed schema.Schema
	if err := parsed.UnmarshalCedar([]byte(vocabulary.text)); err != nil {
		return nil, fmt.Errorf("%w: policies: the schema of the aggregates: %w", event.ErrConfig, err)
	}

	resolved, err := parsed.Resolve()
	if err != nil {
		return nil, fmt.Errorf("%w: policies: the schema of the aggregates: %w", event.ErrConfig, err)
	}

	vocabulary.validator = validate.New(resolved)
	return vocabulary, nil
}

// Schema returns the vocabulary as a Cedar schema, for editors and other tools.
func (v *Vocabulary) Schema() string { return v.text }

// Queries returns the query types that Scope accepts, sorted.
func (v *Vocabulary) Queries() []string { return slices.Sorted(maps.Keys(v.queries)) }

// Commands returns the command types, sorted.
func (v *Vocabulary) Commands() []string { return slices.Sorted(maps.Keys(v.commands)) }

// declareAggregate writes the aggregate's entity type and the actions for its commands and queries to the schema.
func (v *Vocabulary) declareAggregate(schemaText *strings.Builder, aggregate *aggregates.Type, res resource) {
	fmt.Fprintf(schemaText, "\n// The aggregate %s.\nentity %s = {\n  %s: Bool,\n", aggregate.Name, res.typ, attrExists)
	if res.owned {
		fmt.Fprintf(schemaText, "  %s?: %s,\n", attrOwner, typeUser)
	}

	for _, name := range slices.Sorted(maps.Keys(res.attributes)) {
		fmt.Fprintf(schemaText, "  %q: %s,\n", name, res.attributes[name])
	}

	schemaText.WriteString("};\n")
	allCommands := aggregate.Name + "." + groupCommands
	v.declareGroup(schemaText, allCommands, groupCommands)
	for _, c := range aggregate.Commands {
		v.commands[c.Type] = aggregate.Name
		v.declareAction(schemaText, c.Type, allCommands)
		fmt.Fprintf(schemaText,
			" appliesTo {\n  principal: [%s, %s, %s], resource: [%s], context: {%s?: %s, %s: Bool}\n};\n",
			typeUser, typeService, typeAnonymous, res.typ, attrOwner, typeUser, attrBackdated)
	}

	v.declareQuery(schemaText, aggregate.Plural, groupRead)
	v.declareQuery(schemaText, aggregate.Plural, groupHistory)
}

// declareQuery declares the action of reading a read model. The action's context reports whether the principal owns the
// rows.
func (v *Vocabulary) declareQuery(b *strings.Builder, model, group string) {
	id := model + "." + group
	v.queries[id] = model
	v.declareAction(b, id, group)
	fmt.Fprintf(b, " appliesTo {\n  principal: [%s, %s, %s], resource: [%s], context: {%s: Bool}\n};\n",
		typeUser, typeService, typeAnonymous, typeReadModel, attrOwn)
}

// declareGroup writes a group of actions to the schema. The new group is a member of the given groups.
func (v *Vocabulary) declareGroup(b *strings.Builder, id string, groups ...string) {
	v.declareAction(b, id, groups...)
	b.WriteString(";\n")
}

// declareAction registers an action as a member of the given groups, and writes the start of its declaration. The
// caller must write the rest of the declaration.
func (v *Vocabulary) declareAction(schemaText *strings.Builder, id string, groups ...string) {
	parents := make([]cedar.EntityUID, len(groups))
	quoted := make([]string, len(groups))
	for i, p := range groups {
		parents[i] = uid(typeAction, p)
		quoted[i] = fmt.Sprintf("%q", p)
	}

	// Cedar looks up an action's ancestors one by one, so groups are entities, too.
	v.actions[uid(typeAction, id)] = cedar.Entity{UID: uid(typeAction, id), Parents: cedar.NewEntityUIDSet(parents...)}
	fmt.Fprintf(schemaText, "action %q", id)
	if len(groups) > 0 {
		fmt.Fprintf(schemaText, " in [%s]", strings.Join(quoted, ", "))
	}
}

// resourceOf derives an aggregate's attributes and their types from its initial state.
func resourceOf(aggregate *aggregates.Type) (resource, error) {
	res := resource{
		typ:        entityType(aggregate.Name),
		attributes: map[string]string{},
		owned:      aggregate.OwnedByID,
		ownedByID:  aggregate.OwnedByID,
	}
	for name, value := range aggregate.Attributes(aggregate.Initial()) {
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
			res.owned = true
			continue
		case name == attrOwner, name == attrExists, typ == "":
			return res, fmt.Errorf("%w: policies: the attribute %q of the aggregate %s is a %T; attributes must be a "+
				"string, bool or int64, the owner a string, and none may be called %s",
				event.ErrConfig, name, aggregate.Name, value, attrExists)
		}

		res.attributes[name] = typ
	}

	return res, nil
}

// entityType turns "email-claim" into "email_claim". Only the types of principals are capitalized, so the principal
// User::"u-1" and the stream user::"u-1" are different entities.
func entityType(aggregate string) cedar.EntityType {
	return cedar.EntityType(strings.ReplaceAll(aggregate, "-", "_"))
}

// uid returns the unique ID of a Cedar entity.
func uid(typ cedar.EntityType, id string) cedar.EntityUID {
	return cedar.NewEntityUID(typ, cedar.String(id))
}
