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

// commentsOf returns the comments in the schemas of all parts, by full name.
func commentsOf(entries []Entry) (map[string]string, error) {
	comments := map[string]string{}
	for _, entry := range entries {
		if entry.Schema == nil {
			continue
		}

		if err := readComments(entry.Schema, comments); err != nil {
			return nil, err
		}
	}

	return comments, nil
}

// readComments reads the comments of the messages, fields and enums in all .proto files, and stores them in comments by
// full name. The files are needed because the descriptors in generated code contain no comments.
func readComments(files fs.FS, comments map[string]string) error {
	err := fs.WalkDir(files, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".proto" {
			return err
		}

		text, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}

		return readFile(name, text, comments)
	})
	if err != nil {
		return fmt.Errorf("%w: cqrsflow.ProtoFiles: %w", event.ErrConfig, err)
	}

	return nil
}

// readFile reads the comments of one .proto file. It also checks that the file matches the generated code.
func readFile(name string, text []byte, comments map[string]string) error {
	file, err := parser.Parse(name, bytes.NewReader(text), reporter.NewHandler(nil))
	if err != nil {
		return err
	}

	scope := ""
	for _, declaration := range file.Decls {
		if p, ok := declaration.(*ast.PackageNode); ok {
			scope = string(p.Name.AsIdentifier())
		}
	}

	reader := commentReader{file: file, comments: comments}
	for _, declaration := range file.Decls {
		reader.read(declaration, scope)
	}

	return checkGenerated(name, scope, text)
}

// commentReader collects the comments of one .proto file.
type commentReader struct {
	file     *ast.FileNode
	comments map[string]string
}

// read records the comments of a node and of the nodes inside it. scope is the full name of the enclosing package or
// message.
func (r commentReader) read(node ast.Node, scope string) {
	switch node := node.(type) {
	case *ast.MessageNode:
		for _, d := range node.Decls {
			r.read(d, r.recordComment(node, scope, node.Name.Val))
		}
	case *ast.OneofNode:
		for _, d := range node.Decls {
			r.read(d, scope)
		}
	case *ast.EnumNode:
		r.recordComment(node, scope, node.Name.Val)
	case *ast.FieldNode:
		r.recordComment(node, scope, node.Name.Val)
	case *ast.MapFieldNode:
		r.recordComment(node, scope, node.Name.Val)
	}
}

// recordComment records the comment above a node as one line, and returns the node's full name.
func (r commentReader) recordComment(node ast.Node, scope, name string) string {
	fullName := strings.TrimPrefix(scope+"."+name, ".")
	var lines []string
	above := r.file.NodeInfo(node).LeadingComments()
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
		r.comments[fullName] = strings.Join(lines, " ")
	}

	return fullName
}
