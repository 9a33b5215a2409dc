package codecheck

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

const (
	maxColumns = 120
	tabColumns = 4
	// maxTuple is the largest number of values in one assignment. Two are needed for a swap.
	maxTuple = 2
)

func TestStyle(t *testing.T) {
	for _, f := range repository(t) {
		if !f.handwrittenGo() {
			continue
		}

		for _, violation := range styleViolations(f) {
			t.Error(violation)
		}
	}
}

func TestStyleViolationsAreFound(t *testing.T) {
	for name, test := range map[string]struct {
		statement  string
		violations int
	}{
		"error check":           {"if err := f(); err != nil {}", 0},
		"unrelated assignment":  {"if r.pending = n; err != nil {}", 1},
		"unrelated declaration": {"if n := f(); err != nil { g(n) }", 1},
		"call before condition": {"if signal(); !running {}", 1},
		"swap":                  {"a, b = b, a", 0},
		"three results":         {"a, b, c := f()", 0},
		"long tuple":            {"a, b, c = 1, 2, 3", 1},
		"long line":             {"f(" + strings.Repeat("a, ", 50) + ")", 1},
		"long comment":          {"// " + strings.Repeat("word ", 30), 1},
		"long raw string":       {"f(`" + strings.Repeat("a, ", 50) + "`)", 0},
		"long word":             {`f("` + strings.Repeat("a", 150) + `")`, 0},
	} {
		t.Run(name, func(t *testing.T) {
			found := styleViolations(mustParse(t, "p.go", "package p\nfunc f() {\n"+test.statement+"\n}"))
			if len(found) != test.violations {
				t.Errorf("got the violations %q, want %d", found, test.violations)
			}
		})
	}
}

func styleViolations(f file) []string {
	var violations []string
	report := func(line int, message string) {
		violations = append(violations, fmt.Sprintf("%s:%d: %s", f.path, line, message))
	}

	// Raw strings and struct tags cannot be wrapped without changing their value.
	hasRawString := map[int]bool{}

	ast.Inspect(f.syntax, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.IfStmt:
			if node.Init != nil && !testsResult(node.Cond, node.Init) {
				report(lineOf(node.Pos()),
					"the condition does not test the statement before it: move the statement out")
			}
		case *ast.AssignStmt:
			if len(node.Rhs) > maxTuple {
				report(lineOf(node.Pos()), "assign these values in separate statements")
			}
		case *ast.BasicLit:
			for line := lineOf(node.Pos()); node.Value[0] == '`' && line <= lineOf(node.End()); line++ {
				hasRawString[line] = true
			}
		}

		return true
	})

	for i, line := range strings.Split(f.text, "\n") {
		if columns(line) > maxColumns && !hasRawString[i+1] && canWrap(line) {
			report(i+1, fmt.Sprintf("the line has %d columns: wrap it at %d", columns(line), maxColumns))
		}
	}

	return violations
}

// testsResult reports whether a condition uses a value that the statement assigns.
func testsResult(condition ast.Expr, statement ast.Stmt) bool {
	assignment, ok := statement.(*ast.AssignStmt)
	if !ok {
		return false
	}

	for node := range ast.Preorder(condition) {
		used, ok := node.(ast.Expr)
		if !ok {
			continue
		}

		for _, assigned := range assignment.Lhs {
			if types.ExprString(assigned) == types.ExprString(used) {
				return true
			}
		}
	}

	return false
}

// canWrap reports whether a line can be made shorter. A directive cannot, and neither can a word, such as a URL or a
// hash, that takes most of the line.
func canWrap(line string) bool {
	if strings.Contains(line, "//go:") || strings.Contains(line, "//nolint:") {
		return false
	}

	return !slices.ContainsFunc(strings.Fields(line), func(word string) bool { return len(word) > maxColumns*2/3 })
}

func columns(line string) int {
	return utf8.RuneCountInString(line) + (tabColumns-1)*strings.Count(line, "\t")
}

func lineOf(pos token.Pos) int {
	return positions.Position(pos).Line
}
