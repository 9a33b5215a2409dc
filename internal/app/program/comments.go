package program

import (
	"bytes"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"

	"github.com/cqrsflow/cqrsflow/event"
)

// readComments adds the comments of the messages, fields and enums in all .proto files to the map into, by full name.
// The files are needed because the descriptors in generated code contain no comments.
func readComments(files fs.FS, into map[string]string) error {
	err := fs.WalkDir(files, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".proto" {
			return err
		}

		text, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}

		return readFile(name, text, into)
	})
	if err != nil {
		return fmt.Errorf("%w: cqrsflow.Schema: %w", event.ErrConfig, err)
	}

	return nil
}

func readFile(name string, text []byte, into map[string]string) error {
	file, err := parser.Parse(name, bytes.NewReader(text), reporter.NewHandler(nil))
	if err != nil {
		return err
	}

	scope := ""
	for _, d := range file.Decls {
		if p, ok := d.(*ast.PackageNode); ok {
			scope = string(p.Name.AsIdentifier())
		}
	}

	r := commentReader{file, into}
	for _, d := range file.Decls {
		r.read(d, scope)
	}

	return checkGenerated(name, scope, text)
}

// commentReader collects the comments of one .proto file.
type commentReader struct {
	file *ast.FileNode
	into map[string]string
}

func (r commentReader) read(n ast.Node, scope string) {
	switch n := n.(type) {
	case *ast.MessageNode:
		for _, d := range n.Decls {
			r.read(d, r.recordComment(n, scope, n.Name.Val))
		}
	case *ast.OneofNode:
		for _, d := range n.Decls {
			r.read(d, scope)
		}
	case *ast.EnumNode:
		r.recordComment(n, scope, n.Name.Val)
	case *ast.FieldNode:
		r.recordComment(n, scope, n.Name.Val)
	case *ast.MapFieldNode:
		r.recordComment(n, scope, n.Name.Val)
	}
}

// recordComment records the comment above a node as one line, and returns the node's full name.
func (r commentReader) recordComment(n ast.Node, scope, name string) string {
	full := strings.TrimPrefix(scope+"."+name, ".")
	var lines []string
	above := r.file.NodeInfo(n).LeadingComments()
	for i := range above.Len() {
		text := above.Index(i).RawText()
		text = strings.TrimPrefix(text, "//")
		text = strings.TrimPrefix(text, "/*")
		text = strings.TrimSuffix(text, "*/")
		for line := range strings.Lines(text) {
			line = strings.Trim(line, " \t\r\n*")
			if line != "" {
				lines = append(lines, line)
			}
		}
	}

	if len(lines) > 0 {
		r.into[full] = strings.Join(lines, " ")
	}

	return full
}
