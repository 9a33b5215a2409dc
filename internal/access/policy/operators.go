package policy

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/cedar-policy/cedar-go/x/exp/ast"
)

// maxOperators limits the operators and opening brackets of a policy. Cedar's parser, validator and evaluator are
// recursive, and a stack overflow cannot be recovered. Brackets alone do not limit the depth, because a chain such as
// a && b && c is nested, too.
const maxOperators = 1000

// nestingToken matches each token that can add a level to an expression, and the end of a policy. It also matches
// whole strings and comments, so that their content does not count.
var nestingToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*"?|//.*|/\*(?s:.*?)(?:\*/|$)|\bif\b|&&|\|\||[-+*!.(\[{;]`)

// checkOperators returns a problem for the first policy in a file that has more than maxOperators.
func checkOperators(file, text string) *Problem {
	operators := 0
	for offset := 0; ; {
		match := nestingToken.FindStringIndex(text[offset:])
		if match == nil {
			return nil
		}

		switch text[offset+match[0]] {
		case '"', '/':
		case ';':
			operators = 0
		default:
			operators++
		}

		offset += match[1]
		if operators > maxOperators {
			return &Problem{
				File: file,
				Line: 1 + strings.Count(text[:offset], "\n"),
				Reason: fmt.Sprintf("the policy has more than %d operators and opening brackets; "+
					"divide it, or list values in a set", maxOperators),
			}
		}
	}
}

// maxLevels limits the depth of a condition, because the time to load a policy grows with the square of its depth.
const maxLevels = 100

// checkLevels returns an error if a condition of the policy has more than maxLevels.
func checkLevels(policy *ast.Policy) error {
	for _, condition := range policy.Conditions {
		if levelsOf(condition.Body) > maxLevels {
			return fmt.Errorf("a condition has more than %d levels, and each operator of a chain such as a || b || c "+
				"is one; list values in a set, or group the operands in brackets", maxLevels)
		}
	}

	return nil
}

// levelsOf returns the depth of an expression. A value has the depth 1.
func levelsOf(expression ast.IsNode) int {
	deepest, isRoot := 0, true
	ast.Inspect(ast.NewNode(expression), func(node ast.IsNode) (visitsOperands bool) {
		if !isRoot {
			deepest = max(deepest, levelsOf(node))
		}

		visitsOperands, isRoot = isRoot, false
		return visitsOperands
	})
	return 1 + deepest
}
