package policy

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// This file finds the fields of commands that a policy reads. It also refuses the mistakes that Cedar's validator lets
// pass, and with which a forbid policy would never apply: "has" with a wrong name, and a wrong word of an enum.

// fieldUse is a place where a policy reads a field of the command, or tests it with "has".
type fieldUse struct {
	// names follow context.command.
	names     []string
	isHasTest bool
	// comparedWith contains the literal strings with which the field is compared.
	comparedWith []string
}

func (u fieldUse) String() string {
	return strings.Join(append([]string{"context", attrCommand}, u.names...), ".")
}

// fieldsReadBy returns the paths of the fields that a policy reads, by command.
func (v *Vocabulary) fieldsReadBy(policy *ast.Policy) (map[string][]fieldPath, error) {
	var finder fieldFinder
	for _, condition := range policy.Conditions {
		ast.Inspect(ast.NewNode(condition.Body), finder.visit)
	}

	if finder.err != nil || len(finder.uses) == 0 {
		return nil, finder.err
	}

	commands := slices.DeleteFunc(v.Commands(), func(command string) bool {
		eval := v.anyStreamEvaluation(principal.Principal{}, nil, command, nil)
		all := ast.ScopeTypeAll{}
		return !matches(eval, ast.Policy{Principal: all, Action: policy.Action, Resource: all})
	})
	paths := map[string][]fieldPath{}
	for _, use := range finder.uses {
		var complete []fieldPath
		for _, command := range commands {
			path, err := v.schemas[command].resolve(use.names)
			if err != nil {
				return nil, fmt.Errorf("policies cannot see %s of %s: %w", use, command, err)
			}

			// An incomplete path is read, too, because a "has" for the missing field needs the record around it.
			if len(path) > 0 {
				paths[command] = append(paths[command], path)
			}
			if len(path) == len(use.names) {
				complete = append(complete, path)
			}
		}

		if err := use.check(complete); err != nil {
			return nil, err
		}
	}

	return paths, nil
}

// check returns an error if a use cannot have the effect that its author wants. paths lead to the field in each of the
// policy's commands that has it.
func (u fieldUse) check(paths []fieldPath) error {
	if len(paths) == 0 {
		return fmt.Errorf("no command of the policy has the field %s; `policy schema` lists the fields, and the "+
			"steps of transactions have none", u)
	}

	unknownWords := slices.Clone(u.comparedWith)
	for _, path := range paths {
		field := path[len(path)-1]
		if recordOf(field) != nil && !u.isHasTest {
			return fmt.Errorf("%s is a message; name one of its fields", u)
		}

		unknownWords = slices.DeleteFunc(unknownWords, func(word string) bool {
			return field.Enum() == nil || codec.ValueOf(field.Enum(), word) != nil
		})
	}

	if len(unknownWords) == 0 {
		return nil
	}

	enum := paths[0][len(u.names)-1].Enum()
	words := make([]string, enum.Values().Len())
	for i := range words {
		words[i] = codec.WordOf(enum, enum.Values().Get(i).Number())
	}

	return fmt.Errorf("%s is never %q; its values are %s", u, unknownWords[0], strings.Join(words, ", "))
}

// fieldFinder finds the uses of fields in conditions.
type fieldFinder struct {
	uses []fieldUse
	// err describes a use of the context that does not name a field, so that the needed fields are not known.
	err error
}

// visit examines a node, and reports whether its children must be examined, too.
func (f *fieldFinder) visit(node ast.IsNode) bool {
	switch node := node.(type) {
	case ast.NodeTypeEquals:
		f.addComparison(node.BinaryNode)
	case ast.NodeTypeNotEquals:
		f.addComparison(node.BinaryNode)
	case ast.NodeTypeContains:
		f.addComparison(node.BinaryNode)
	case ast.NodeTypeContainsAll:
		f.addComparison(node.BinaryNode)
	case ast.NodeTypeContainsAny:
		f.addComparison(node.BinaryNode)
	case ast.NodeTypeHas:
		if names, ok := namesInCommand(node.Arg); ok {
			f.uses = append(f.uses, fieldUse{names: append(names, string(node.Value)), isHasTest: true})
			return false
		}

		return !isVariable(node.Arg, "context")
	case ast.NodeTypeAccess:
		names, ok := namesInCommand(node)
		if !ok {
			return !isVariable(node.Arg, "context")
		}

		if len(names) > 0 {
			f.uses = append(f.uses, fieldUse{names: names})
			return false
		}

		f.err = errors.New("it uses context.command as a whole; name one of its fields")
		return false
	}

	if isVariable(node, "context") {
		f.err = errors.New("it uses the context as a whole; name one of its attributes")
	}

	return true
}

// addComparison records the literal strings on one side of an operator, if the other side is a field.
func (f *fieldFinder) addComparison(operands ast.BinaryNode) {
	for _, sides := range [][2]ast.IsNode{{operands.Left, operands.Right}, {operands.Right, operands.Left}} {
		if names, _ := namesInCommand(sides[0]); len(names) > 0 {
			f.uses = append(f.uses, fieldUse{names: names, comparedWith: literalStrings(sides[1])})
		}
	}
}

// literalStrings returns the string that a node is, or the strings in the set that it is.
func literalStrings(node ast.IsNode) (texts []string) {
	switch node := node.(type) {
	case ast.NodeValue:
		if text, ok := node.Value.(cedar.String); ok {
			return []string{string(text)}
		}
	case ast.NodeTypeSet:
		for _, element := range node.Elements {
			texts = append(texts, literalStrings(element)...)
		}
	}

	return texts
}

// namesInCommand returns a and b for the expression context.command.a.b. ok is false for an expression of another form.
func namesInCommand(node ast.IsNode) (names []string, ok bool) {
	access, isAccess := node.(ast.NodeTypeAccess)
	switch {
	case !isAccess:
		return nil, false
	case isVariable(access.Arg, "context"):
		return nil, access.Value == attrCommand
	}

	if names, ok = namesInCommand(access.Arg); !ok {
		return nil, false
	}

	return append(names, string(access.Value)), true
}
