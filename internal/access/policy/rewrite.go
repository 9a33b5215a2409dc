package policy

import (
	"bytes"
	"encoding/json"

	"github.com/cedar-policy/cedar-go"
)

// Cedar would reject the two natural ways to test a relation. This file rewrites them to equivalent forms that Cedar
// accepts. It works on the JSON format of policies (https://docs.cedarpolicy.com/policies/json-format.html), in which
// all expressions have the same shape.

// expression is an expression in the JSON format. Its only key is the operator.
type expression = map[string]any

// forValidation rewrites "x.editors.contains(y)" to "y in x.editors". Cedar's strict validation rejects the first form
// for the principal, because the principal could be a Service, and the set contains only users.
func (v *Vocabulary) forValidation(policy *cedar.Policy) (*cedar.Policy, error) {
	return rewrite(policy, func(e expression) expression {
		operands, _ := e["contains"].(expression)
		entity, name := attributeOf(operands["left"])
		if many := v.relations[name]; !many || isInCommand(entity) {
			return e
		}

		return expression{"in": expression{"left": operands["right"], "right": operands["left"]}}
	})
}

// forEvaluation rewrites "resource.driver" so that it does not fail if the stream has no driver. The value is then a
// user that equals no other user. "resource has driver" still tells whether there is a driver.
func (v *Vocabulary) forEvaluation(policy *cedar.Policy) (*cedar.Policy, error) {
	return rewrite(policy, func(e expression) expression {
		entity, name := attributeOf(e)
		many, isRelation := v.relations[name]
		if !isRelation || many || entity["Var"] != "resource" {
			return e
		}

		nobody := expression{"type": typeUser, "id": "no " + name} // a valid ID has no spaces
		return expression{"if-then-else": expression{
			"if":   expression{"has": expression{"left": entity, "attr": name}},
			"then": e,
			"else": expression{"Value": expression{"__entity": nobody}},
		}}
	})
}

// attributeOf returns the parts of an expression of the form "entity.name". For other values, the name is empty.
func attributeOf(value any) (entity expression, name string) {
	e, _ := value.(expression)
	operands, _ := e["."].(expression)
	entity, _ = operands["left"].(expression)
	name, _ = operands["attr"].(string)
	return entity, name
}

// isInCommand is namesInCommand for the JSON format.
func isInCommand(e expression) bool {
	entity, name := attributeOf(e)
	return entity != nil && ((entity["Var"] == "context" && name == attrCommand) || isInCommand(entity))
}

// rewrite returns a copy of a policy in which each expression is replaced by the result of the function.
func rewrite(policy *cedar.Policy, replace func(expression) expression) (*cedar.Policy, error) {
	text, err := policy.MarshalJSON()
	if err != nil {
		return nil, err
	}

	var tree any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber() // a float64 cannot hold every Long
	if err := decoder.Decode(&tree); err != nil {
		return nil, err
	}

	if text, err = json.Marshal(replaceAll(tree, replace)); err != nil {
		return nil, err
	}

	var rewritten cedar.Policy
	if err := rewritten.UnmarshalJSON(text); err != nil {
		return nil, err
	}

	rewritten.AST().Position = policy.AST().Position
	return &rewritten, nil
}

// replaceAll replaces the objects of a JSON value, the innermost first.
func replaceAll(value any, replace func(expression) expression) any {
	switch value := value.(type) {
	case []any:
		for i, element := range value {
			value[i] = replaceAll(element, replace)
		}
	case expression:
		for key, operand := range value {
			value[key] = replaceAll(operand, replace)
		}

		return replace(value)
	}

	return value
}
