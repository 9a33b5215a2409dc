package codecheck

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// operations are the folders that may see consumers only through package contract.
var operations = []string{"internal/logcopy/", "personaldata/", "embedded/internal/edits/"}

var (
	// packagesOfKinds define or run one kind of consumer.
	packagesOfKinds = regexp.MustCompile(`/(consumers/\w+|engine/(reactors|subscribers|deadline|searchindex))\b`)
	// fieldsOfKinds are the fields of a program that list one kind.
	fieldsOfKinds = []string{"Reactors", "Subscribers", "Deadlines"}
	// namesOfKinds are the values of contract.Kind, except for Projection, of which personaldata adds one.
	namesOfKinds = []string{"Index", "Subscriber", "Reactor", "Outbound", "Inbound", "Deadline", "Schedule"}
)

// usesOfKinds returns the imports and expressions with which a file singles out one kind of consumer.
func usesOfKinds(syntax *ast.File) (uses []string) {
	ast.Inspect(syntax, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.ImportSpec:
			if packagesOfKinds.MatchString(node.Path.Value) {
				uses = append(uses, node.Path.Value)
			}
		case *ast.SelectorExpr:
			isKind := types.ExprString(node.X) == "contract" && slices.Contains(namesOfKinds, node.Sel.Name)
			if isKind || slices.Contains(fieldsOfKinds, node.Sel.Name) {
				uses = append(uses, types.ExprString(node))
			}
		}

		return true
	})
	return uses
}

// Code for one kind would silently leave out the next kind that is added.
func TestOperationsKnowNoKindOfConsumer(t *testing.T) {
	for _, folder := range operations {
		checked := 0
		for _, f := range repository(t) {
			if f.syntax != nil && strings.HasPrefix(f.path, folder) && !strings.HasSuffix(f.path, "_test.go") {
				checked++
				assert.Empty(t, usesOfKinds(f.syntax), "%s must use package contract instead", f.path)
			}
		}

		assert.Positive(t, checked, "the files in %s", folder)
	}
}

func TestUsesOfKindsAreFound(t *testing.T) {
	f := mustParse(t, "p.go", `package p
		import "example.com/internal/engine/reactors"
		var _ = []any{s.Program.Subscribers, contract.Outbound, s.Program.Effects(), contract.Pending{}}`)

	want := []string{`"example.com/internal/engine/reactors"`, "s.Program.Subscribers", "contract.Outbound"}
	assert.Equal(t, want, usesOfKinds(f.syntax))
}
