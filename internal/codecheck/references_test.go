package codecheck

import (
	"fmt"
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// fileReference matches "decide.go" and "docs/format/sql.md".
	fileReference = regexp.MustCompile(`(?:^|[\s(` + "`" + `])((?:[\w-]+/)*[a-zA-Z][\w-]*\.(?:go|md))\b`)
	// folderReference matches "internal/kafka/record".
	folderReference = regexp.MustCompile(
		`(?:^|[\s(` + "`" +
			`])((?:internal|consumers|producer|extras|integration|cmd|examples)(?:/[a-z0-9-]+)+)(?:[^\w/.-]|\.\s|\.?$)`)
	// memberReference matches "decider.Version" and "Process.start".
	memberReference = regexp.MustCompile(`(?:^|[^\w./-])([A-Za-z]\w*)\.([A-Za-z]\w*)\b`)
	// nameReference matches "verifySnapshots" and "TestFlow".
	nameReference = regexp.MustCompile(`(?:^|[^\w./"=?&-])([a-z]{2,}(?:[A-Z][a-z]+)+|Test[A-Z]\w+)\b`)
	// docLink matches "[Reader]" in a Go comment.
	docLink = regexp.MustCompile(`(?:^|\W)\[([A-Z]\w+)\](?:[^(:]|$)`)

	testName = regexp.MustCompile(`func Test\w+`)
	word     = regexp.MustCompile(`\w+`)
)

// externalNames look like references to this repository, but belong to other software or to made-up examples.
var externalNames = []string{
	"allowVolumeExpansion", "requestedAccessTokenVersion", "arXiv", "config.LoadDefaultConfig", "awsConfig",
	"kafkaOptions", "api.GET", "app.Run", "Shop.Clerk", "ticketv1.Viewed", "openedAt", "openedFrom", "openedTo",
	"minAddress", "TestPay", "TestOpenOrders", "OrderPaid.shipping", "revokeSome", "bookingsPerCall",
	"reactor.On", // An upgrade step names it.
}

// typeAlongPages name files and code that the reader creates. The tests in integration/guides check these pages.
var typeAlongPages = []string{
	"docs/tutorial/first-aggregate.md", "docs/tutorial/transactions.md", "docs/tutorial/policies.md",
	"docs/tutorial/payments.md", "docs/tutorial/refunds.md", "docs/tutorial/queries.md", "docs/tutorial/testing.md",
	"docs/tutorial/deployment.md", "docs/guides/schema-evolution.md", "docs/guides/embedding.md",
	"docs/tutorial/pipeline.md",
}

// Comments and documents refer only to files and names that exist.
func TestReferences(t *testing.T) {
	files := repository(t)
	known := newIndex(files)

	for _, f := range files {
		if slices.Contains(typeAlongPages, f.path) {
			continue
		}

		for _, reference := range known.brokenReferences(f) {
			t.Error(reference)
		}
	}
}

func TestBrokenReferencesAreFound(t *testing.T) {
	known := newIndex([]file{
		mustParse(t, "internal/shop/cart.go", "package shop\ntype Cart struct{ items int }\nfunc addItem() {}"),
	})

	for text, want := range map[string]int{
		"See cart.go in internal/shop.":             0,
		"See basket.go.":                            1,
		"See internal/store.":                       1,
		"shop.Cart, Cart.items, addItem and [Cart]": 0,
		"shop.Basket":                               1,
		"Cart.total":                                1,
		"removeItem":                                1,
		"[Basket]":                                  1,
		"http.Handler":                              0,
	} {
		t.Run(text, func(t *testing.T) {
			found := known.brokenReferences(mustParse(t, "p.go", "// "+text+"\npackage p"))
			if len(found) != want {
				t.Errorf("got the broken references %q, want %d", found, want)
			}
		})
	}
}

// index has the files and names of a repository.
type index struct {
	paths    map[string]bool            // every sequence of consecutive path elements
	packages map[string]map[string]bool // top-level names, by package name
	types    map[string]bool
	members  map[string]bool // fields and methods of all types, because embedding shares them
	words    map[string]bool // all words outside of Go comments and documents
}

func newIndex(files []file) *index {
	x := &index{
		paths:    map[string]bool{},
		packages: map[string]map[string]bool{},
		types:    map[string]bool{},
		members:  map[string]bool{},
		words:    map[string]bool{},
	}

	for _, f := range files {
		x.addPath(f.path)
		x.addPath(strings.TrimSuffix(f.path, ".tmpl"))

		switch {
		case f.syntax != nil && path.Dir(f.path) != "internal/codecheck":
			x.addDeclarations(f.syntax)
		case f.syntax != nil: // the other words of these tests include references that are broken on purpose
			x.addWords(strings.Join(testName.FindAllString(f.text, -1), " "))
		case f.syntax == nil && path.Ext(f.path) != ".md":
			x.addWords(f.text)
		}
	}

	return x
}

func (x *index) addPath(name string) {
	elements := strings.Split(name, "/")
	for from := range elements {
		for to := from + 1; to <= len(elements); to++ {
			x.paths[path.Join(elements[from:to]...)] = true
		}
	}
}

func (x *index) addWords(text string) {
	for _, w := range word.FindAllString(text, -1) {
		x.words[w] = true
	}
}

func (x *index) addDeclarations(syntax *ast.File) {
	if x.packages[syntax.Name.Name] == nil {
		x.packages[syntax.Name.Name] = map[string]bool{}
	}

	declared := x.packages[syntax.Name.Name]

	for node := range ast.Preorder(syntax) {
		switch node := node.(type) {
		case *ast.Ident:
			x.words[node.Name] = true
		case *ast.BasicLit:
			x.addWords(node.Value)
		case *ast.SelectorExpr:
			x.members[node.Sel.Name] = true
		case *ast.Field:
			for _, name := range node.Names {
				x.members[name.Name] = true
			}
		case *ast.ValueSpec:
			for _, name := range node.Names {
				declared[name.Name] = true
			}
		case *ast.TypeSpec:
			declared[node.Name.Name] = true
			x.types[node.Name.Name] = true
		case *ast.FuncDecl:
			if node.Recv == nil {
				declared[node.Name.Name] = true
			} else {
				x.members[node.Name.Name] = true
			}
		}
	}
}

// hasMember reports whether "owner.member" exists, or is not a reference to this repository at all.
func (x *index) hasMember(owner, member string) bool {
	if declared, ok := x.packages[owner]; ok && ast.IsExported(member) {
		return declared[member]
	}
	if x.types[owner] && ast.IsExported(owner) {
		return x.members[member]
	}

	return true
}

func (x *index) brokenReferences(f file) []string {
	var broken []string

	for number, line := range proseLines(f) {
		check := func(reference string, exists bool) {
			if !exists && !slices.Contains(externalNames, reference) {
				broken = append(broken, fmt.Sprintf("%s:%d: %s does not exist", f.path, number, reference))
			}
		}

		for _, pattern := range []*regexp.Regexp{fileReference, folderReference} {
			for _, match := range pattern.FindAllStringSubmatch(line, -1) {
				check(match[1], x.paths[match[1]])
			}
		}

		for _, match := range memberReference.FindAllStringSubmatch(line, -1) {
			check(match[1]+"."+match[2], x.hasMember(match[1], match[2]))
		}

		for _, pattern := range []*regexp.Regexp{nameReference, docLink} {
			for _, match := range pattern.FindAllStringSubmatch(line, -1) {
				check(match[1], x.words[match[1]])
			}
		}
	}

	slices.Sort(broken)
	return broken
}

// proseLines returns the lines of a document, or the comments of a Go file, by line number.
func proseLines(f file) map[int]string {
	lines := map[int]string{}

	if path.Ext(f.path) == ".md" {
		for i, line := range strings.Split(f.text, "\n") {
			lines[i+1] = line
		}
	}

	if f.handwrittenGo() && path.Dir(f.path) != "internal/codecheck" {
		for _, group := range f.syntax.Comments {
			for _, comment := range group.List {
				lines[lineOf(comment.Pos())] = comment.Text
			}
		}
	}

	return lines
}
