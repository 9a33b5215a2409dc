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
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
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
	// typePersonalData is the personal data in a stream of any aggregate. Its IDs are addresses (event.Address.String).
	typePersonalData = "PersonalData"

	// groupCommands and the following constants are groups of actions.
	groupCommands = "commands"
	groupQueries  = "queries"
	groupRead     = "read"
	groupHistory  = "history"
	groupRepair   = "repair"
	groupControl  = "control"

	// pipeline is the resource for the status and repair of everything between commands and read models.
	pipeline = "pipeline"

	// attrExists is an attribute of streams. The others belong to the context of commands.
	attrExists    = "exists"
	attrBackdated = "backdated"
	attrTenant    = "tenant"
	attrCommand   = "command"
)

// commandContext declares the attributes that the context of every command has.
func commandContext(schema commandSchema) string {
	return fmt.Sprintf("%s: Bool, %s: String,\n    %s: %s", attrBackdated, attrTenant, attrCommand, schema.cedarType())
}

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
	// commands maps a command type to the aggregate's name.
	commands map[string]string
	// schemas maps a command type to its fields.
	schemas map[string]commandSchema
	// queries maps a query type to its read model.
	queries map[string]ReadModel
	// relations contains the names of all relations. The value reports whether the relation can have several users.
	relations map[string]bool
	// personalTypes are the aggregates with personal fields.
	personalTypes []*aggregates.Type
}

// ReadModel describes a read model for policies.
type ReadModel struct {
	// Name is a name such as "daily_sales".
	Name string
	// Relations are the names of the relations between its rows and users. A relation can have several users if an
	// aggregate declares it so.
	Relations []string
}

// resource describes an aggregate for policies.
type resource struct {
	typ cedar.EntityType
	// attributes maps the name of each registered attribute to its Cedar type.
	attributes map[string]string
	// relations contains the names of the aggregate's relations.
	relations []string
}

// NewVocabulary returns the vocabulary for the aggregates. It contains one entity type per aggregate and one action per
// command. For queries, it contains the action "<plural>.read" for the current state and "<plural>.history" for past
// states. readModels are additional read models, such as "daily_sales". Errors wrap event.ErrConfig.
func NewVocabulary(types []*aggregates.Type, readModels ...ReadModel) (*Vocabulary, error) {
	vocabulary := &Vocabulary{
		actions:   map[cedar.EntityUID]cedar.Entity{},
		resources: map[string]resource{},
		commands:  map[string]string{},
		schemas:   map[string]commandSchema{},
		queries:   map[string]ReadModel{},
		relations: map[string]bool{},
	}
	if err := checkCommandsDistinct(types); err != nil {
		return nil, err
	}
	if err := vocabulary.addRelations(types, readModels); err != nil {
		return nil, err
	}

	var text strings.Builder
	fmt.Fprintf(&text, "// Principals.\nentity %s;\nentity %s, %s, %s in [%[1]s];\n\n",
		typeRole, typeUser, typeService, typeAnonymous)
	fmt.Fprintf(&text, "// The resource of a query, with the relations of a row.\nentity %s = {\n", typeReadModel)
	vocabulary.declareRelations(&text, slices.Sorted(maps.Keys(vocabulary.relations)))
	text.WriteString("};\n\n")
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
		for _, command := range t.OwnCommands() {
			if command.Type != personal.ForgetType {
				vocabulary.schemas[command.Type] = schemaOf(t, command, types)
			}
		}

		vocabulary.declareAggregate(&text, t, r)
		if t.Personal {
			vocabulary.personalTypes = append(vocabulary.personalTypes, t)
		}
	}

	if len(vocabulary.personalTypes) > 0 {
		vocabulary.declareErasure(&text)
	}

	for _, model := range readModels {
		fmt.Fprintln(&text)
		vocabulary.declareQuery(&text, model, groupRead)
	}

	fmt.Fprint(&text, "\n// The pipeline between commands and read models. To repair is to retry or to rebuild.\n")
	fmt.Fprint(&text, "// To control is to pause, resume, move or forget a consumer, and to drop or redo jobs.\n")
	vocabulary.declareGroup(&text, groupRepair)
	vocabulary.declareGroup(&text, groupControl)
	vocabulary.declareQuery(&text, ReadModel{Name: pipeline}, groupRead)
	vocabulary.declareQuery(&text, ReadModel{Name: pipeline}, groupRepair)
	vocabulary.declareQuery(&text, ReadModel{Name: pipeline}, groupControl)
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

// checkCommandsDistinct returns an error if two aggregates handle the same message. A command's type is the name of its
// action, so a policy for one of these aggregates would also apply to the other.
func checkCommandsDistinct(types []*aggregates.Type) error {
	handledBy := map[string]string{}
	for _, t := range types {
		for _, c := range t.OwnCommands() {
			if other, isHandled := handledBy[c.Type]; isHandled && c.Type != personal.ForgetType {
				return fmt.Errorf("%w: policies: the aggregates %s and %s both handle the command %s, but a policy "+
					"names a command by its message; give each aggregate a message of its own",
					event.ErrConfig, other, t.Name, c.Type)
			}

			handledBy[c.Type] = t.Name
		}
	}

	return nil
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
	v.declareRelations(schemaText, res.relations)
	for _, name := range slices.Sorted(maps.Keys(res.attributes)) {
		fmt.Fprintf(schemaText, "  %q: %s,\n", name, res.attributes[name])
	}

	schemaText.WriteString("};\n")

	context := ""
	for _, relation := range res.relations {
		context += fmt.Sprintf("%q?: %s, ", relation, v.typeOfRelation(relation))
	}

	allCommands := aggregate.Name + "." + groupCommands
	v.declareGroup(schemaText, allCommands, groupCommands)
	for _, c := range aggregate.OwnCommands() {
		if c.Type == personal.ForgetType { // see declareErasure
			continue
		}

		v.commands[c.Type] = aggregate.Name
		v.declareAction(schemaText, c.Type, allCommands)
		fmt.Fprintf(schemaText,
			" appliesTo {\n  principal: [%s, %s, %s], resource: [%s], context: {%s%s}\n};\n",
			typeUser, typeService, typeAnonymous, res.typ, context, commandContext(v.schemas[c.Type]))
	}

	model := ReadModel{Name: aggregate.Plural, Relations: res.relations}
	v.declareQuery(schemaText, model, groupRead)
	v.declareQuery(schemaText, model, groupHistory)
}

// declareErasure writes the action for the command that erases personal data, which several aggregates can have, and
// the actions of erasing and exporting a subject. These actions are in no group. An erasure cannot be undone, and an
// export ignores relations, so a permission for all commands or all queries must not include them.
func (v *Vocabulary) declareErasure(schemaText *strings.Builder) {
	const entity = typePersonalData
	v.resources[entity] = resource{typ: entity}
	v.commands[personal.ForgetType] = entity
	fmt.Fprintf(schemaText, "\n// The personal data in a stream.\nentity %s = {\n  %s: Bool,\n};\n", entity, attrExists)
	v.declareAction(schemaText, personal.ForgetType)
	fmt.Fprintf(schemaText, " appliesTo {\n  principal: [%s, %s, %s], resource: [%s], context: {%s}\n};\n",
		typeUser, typeService, typeAnonymous, entity, commandContext(commandSchema{}))
	v.declareModelAction(schemaText, personal.EraseAction, ReadModel{Name: personal.Resource})
	v.declareModelAction(schemaText, personal.ExportAction, ReadModel{Name: personal.Resource})
}

// addRelations collects the relations of all aggregates and read models. All read models share an entity type, so a
// name must have the same type everywhere.
func (v *Vocabulary) addRelations(types []*aggregates.Type, readModels []ReadModel) error {
	declaredBy := map[string]string{}
	for _, typ := range types {
		for _, relation := range typ.Relations {
			if many, isKnown := v.relations[relation.Name]; isKnown && many != relation.Many {
				return fmt.Errorf("%w: policies: the aggregates %s and %s both have the relation %q, one with a "+
					"single user and one with several; rename one of the relations",
					event.ErrConfig, declaredBy[relation.Name], typ.Name, relation.Name)
			}

			v.relations[relation.Name] = relation.Many
			declaredBy[relation.Name] = typ.Name
		}
	}

	for _, model := range readModels {
		if len(model.Relations) > aggregates.MaxRelations {
			return fmt.Errorf("%w: policies: the read model %s has %d relations; at most %d are "+
				"allowed", event.ErrConfig, model.Name, len(model.Relations), aggregates.MaxRelations)
		}

		for _, name := range model.Relations {
			if declaredBy[name] == "" {
				v.relations[name] = false
			}
		}
	}

	return nil
}

// declareRelations writes the attributes for relations to the schema. They are not optional, so that a policy can use
// them without "has" (see Vocabulary.forEvaluation).
func (v *Vocabulary) declareRelations(schemaText *strings.Builder, relations []string) {
	for _, relation := range relations {
		fmt.Fprintf(schemaText, "  %q: %s,\n", relation, v.typeOfRelation(relation))
	}
}

// typeOfRelation returns the Cedar type of a relation's attribute.
func (v *Vocabulary) typeOfRelation(relation string) string {
	if many := v.relations[relation]; many {
		return "Set<" + typeUser + ">"
	}

	return typeUser
}

// declareQuery declares the action of reading a read model.
func (v *Vocabulary) declareQuery(b *strings.Builder, model ReadModel, group string) {
	v.declareModelAction(b, model.Name+"."+group, model, group)
}

// declareModelAction declares an action whose resource is a read model, as a member of the given groups.
func (v *Vocabulary) declareModelAction(b *strings.Builder, id string, model ReadModel, groups ...string) {
	v.queries[id] = model
	v.declareAction(b, id, groups...)
	fmt.Fprintf(b, " appliesTo {\n  principal: [%s, %s, %s], resource: [%s]\n};\n",
		typeUser, typeService, typeAnonymous, typeReadModel)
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
	res := resource{typ: entityType(aggregate.Name), attributes: map[string]string{}}
	for _, relation := range aggregate.Relations {
		res.relations = append(res.relations, relation.Name)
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
		case slices.Contains(res.relations, name):
			return res, fmt.Errorf("%w: policies: the aggregate %s has both an attribute and a relation %q; "+
				"remove or rename one of them", event.ErrConfig, aggregate.Name, name)
		case name == aggregates.Owner:
			return res, fmt.Errorf("%w: policies: the aggregate %s has the attribute %q; the owner is a user, so "+
				"declare it with decider.Relation instead", event.ErrConfig, aggregate.Name, name)
		case name == attrExists, typ == "":
			return res, fmt.Errorf("%w: policies: the attribute %q of the aggregate %s is a %T; attributes must be a "+
				"string, bool or int64, and none may be called %s",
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
