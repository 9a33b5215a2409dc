package policy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// The built-in policies permit the service identity exactly the commands that its code sends, on any state. Apart from
// it, only admins and the command line may send them.
func TestIdentityMayDoWhatItDoes(t *testing.T) {
	s, v := builtIn(t), vocabulary(t)
	makes := commandsMade(t, "../identity", v)
	if !makes["cqrsflow.user.v1.RecordUser"] {
		t.Fatalf("cqrsflow.user.v1.RecordUser is not among the commands that identity sends: %v", slices.Sorted(maps.Keys(makes)))
	}
	identity := principal.Principal{Kind: principal.Service, ID: "identity"}
	for _, name := range v.Commands() {
		for _, exists := range []bool{false, true} {
			ask := func(p principal.Principal) bool {
				r := &Request{Principal: p, Command: name, Stream: "s-1", Exists: exists, Attributes: map[string]any{}}
				for attribute, typ := range v.resources[v.commands[name]].attributes {
					r.Attributes[attribute] = map[string]any{"String": "", "Bool": false, "Long": int64(0)}[typ]
				}
				d := s.Command(r)
				if d.Err != nil {
					t.Fatalf("%s: %v", name, d.Err)
				}
				return d.Allowed
			}
			if got := ask(identity); got != makes[name] {
				t.Errorf("%s: identity may send it: %v; its code does: %v", name, got, makes[name])
			}
			for _, p := range []principal.Principal{customer, clerk, auditor, nobody, react, stranger, anonymous} {
				if makes[name] && ask(p) {
					t.Errorf("%s: %s may", name, p)
				}
			}
		}
	}
	if d := s.Command(&Request{Principal: identity, Command: "cqrsflow.user.v1.RecordUser", Stream: event.StreamID("u-1"), Attributes: map[string]any{}}); !d.Allowed || d.Policy != "identity-users" {
		t.Errorf("%+v", d)
	}
}

// commandsMade returns the command types whose messages a package creates, without its tests.
func commandsMade(t *testing.T, dir string, v *Vocabulary) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(source, func(n ast.Node) bool {
			made, ok := n.(*ast.CompositeLit)
			if !ok {
				return true
			}
			// userv1.CheckUser{} creates a cqrsflow.user.v1.CheckUser.
			if name, ok := made.Type.(*ast.SelectorExpr); ok {
				if x, ok := name.X.(*ast.Ident); ok && strings.HasSuffix(x.Name, "v1") {
					typ := "cqrsflow." + strings.TrimSuffix(x.Name, "v1") + ".v1." + name.Sel.Name
					if _, ok := v.commands[typ]; ok {
						found[typ] = true
					}
				}
			}
			return true
		})
	}
	return found
}
