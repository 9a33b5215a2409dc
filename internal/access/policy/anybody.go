package policy

import (
	"slices"

	"github.com/cedar-policy/cedar-go"
	publicast "github.com/cedar-policy/cedar-go/ast"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
)

// forAnyBody returns the form of a policy for Request.AnyBody. Each test of the command's fields is replaced by the
// result that favors the sender. The tests of the principal and the stream remain.
func forAnyBody(policy *cedar.Policy) *cedar.Policy {
	replaced := *(*ast.Policy)(policy.AST())
	replaced.Conditions = slices.Clone(replaced.Conditions)
	for i, condition := range replaced.Conditions {
		favorable := (condition.Condition == ast.ConditionWhen) == (replaced.Effect == ast.EffectPermit)
		replaced.Conditions[i].Body = assume(condition.Body, favorable)
	}

	return cedar.NewPolicyFromAST((*publicast.Policy)(&replaced))
}

// assume returns a condition that does not read the command. It has the given result whenever the original condition
// has that result for some body.
func assume(condition ast.IsNode, result bool) ast.IsNode {
	if !readsCommand(condition) {
		return condition
	}

	switch node := condition.(type) {
	case ast.NodeTypeAnd:
		node.Left, node.Right = assume(node.Left, result), assume(node.Right, result)
		return node
	case ast.NodeTypeOr:
		node.Left, node.Right = assume(node.Left, result), assume(node.Right, result)
		return node
	case ast.NodeTypeNot:
		node.Arg = assume(node.Arg, !result)
		return node
	case ast.NodeTypeIfThenElse:
		if !readsCommand(node.If) {
			node.Then, node.Else = assume(node.Then, result), assume(node.Else, result)
			return node
		}
	}

	return ast.NodeValue{Value: cedar.Boolean(result)}
}

func readsCommand(expression ast.IsNode) (reads bool) {
	ast.Inspect(ast.NewNode(expression), func(node ast.IsNode) bool {
		_, isInCommand := namesInCommand(node)
		reads = reads || isInCommand
		return !reads
	})
	return reads
}
