package policy

import (
	"fmt"
	"regexp"
	"strings"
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
