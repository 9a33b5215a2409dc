// Command protogo runs protoc-gen-go without protoc. It compiles all .proto files of the module that it runs in, and
// writes the Go code next to each file. `cqrsflow init` sets it up for `go generate`:
//
//	tool github.com/cqrsflow/cqrsflow/cmd/protogo // in go.mod
//	//go:generate go tool protogo                 // in a Go file
//
// Imports are relative to the module's root. The well-known types, buf/validate/validate.proto,
// google/type/date.proto, google/type/decimal.proto, cqrsflow/type/v1/money.proto and cqrsflow/v1/options.proto need no
// file. The option go_package is optional: by default, the protobuf package ticket.v1 becomes the Go package ticketv1.
// The output is the same as that of protoc-gen-go, so you can switch to protoc or buf at any time.
package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	_ "buf.build/gen/go/bufbuild/protovalidate/protocolbuffers/go/buf/validate" // schemas may import it
	"github.com/bufbuild/protocompile"
	"golang.org/x/mod/modfile"
	_ "google.golang.org/genproto/googleapis/type/date"    // schemas may import it
	_ "google.golang.org/genproto/googleapis/type/decimal" // schemas may import it
	gengo "google.golang.org/protobuf/cmd/protoc-gen-go/internal_gengo"
	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/pluginpb"

	_ "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1" // schemas may import it
	_ "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"      // schemas may import options.proto
)

func main() {
	if len(os.Args) > 1 {
		fmt.Fprintln(os.Stderr,
			"protogo takes no arguments: it generates Go code for all .proto files of the module that it runs in")
		os.Exit(2)
	}

	if err := run("."); err != nil {
		fmt.Fprintln(os.Stderr, "protogo:", err)
		os.Exit(1)
	}
}

// run generates the code of the module that dir belongs to. It writes nothing unless all schemas compile.
func run(dir string) error {
	root, module, err := findModule(dir)
	if err != nil {
		return err
	}

	names, err := findSchemas(os.DirFS(root))
	if err != nil {
		return err
	}

	files, err := generate(root, module, names)
	if err != nil {
		return err
	}

	for _, f := range files {
		if err := os.WriteFile(filepath.Join(root, f.GetName()), []byte(f.GetContent()), 0o644); err != nil {
			return err
		}
	}

	return nil
}

// findModule returns the root directory and the path of the module that contains dir.
func findModule(dir string) (root, module string, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return "", "", err
	}

	for root = dir; root != filepath.Dir(root); root = filepath.Dir(root) {
		if text, err := os.ReadFile(filepath.Join(root, "go.mod")); err == nil {
			return root, modfile.ModulePath(text), nil
		}
	}

	return "", "", fmt.Errorf("there is no go.mod in %s or above it", dir)
}

// findSchemas returns the .proto files of a module, except in the directories that `go build ./...` skips.
func findSchemas(module fs.FS) ([]string, error) {
	var names []string
	err := fs.WalkDir(module, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case entry.IsDir() && isSkippedDir(module, name):
			return fs.SkipDir
		case !entry.IsDir() && path.Ext(name) == ".proto":
			names = append(names, name)
		}

		return nil
	})
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return nil, errors.New("the module has no .proto file")
	}

	return names, nil
}

// isSkippedDir reports whether `go build ./...` skips a directory.
func isSkippedDir(module fs.FS, dir string) bool {
	if _, err := fs.Stat(module, dir+"/go.mod"); err == nil {
		return true // The directory is another module.
	}

	name := path.Base(dir)
	return name == "vendor" || name == "testdata" || strings.HasPrefix(name, ".") || strings.HasPrefix(name, "_")
}

// generate compiles the named .proto files, and returns the generated Go files.
func generate(root, module string, names []string) ([]*pluginpb.CodeGeneratorResponse_File, error) {
	// Resolve imports from the schemas that are compiled into this program, too.
	linked := protocompile.ResolverFunc(func(name string) (protocompile.SearchResult, error) {
		file, err := protoregistry.GlobalFiles.FindFileByPath(name)
		return protocompile.SearchResult{Desc: file}, err
	})
	compiler := protocompile.Compiler{
		SourceInfoMode: protocompile.SourceInfoStandard,
		Resolver: protocompile.WithStandardImports(protocompile.CompositeResolver{
			&protocompile.SourceResolver{ImportPaths: []string{root}},
			linked,
		}),
	}
	compiled, err := compiler.Compile(context.Background(), names...)
	if err != nil {
		return nil, err
	}

	request := &pluginpb.CodeGeneratorRequest{FileToGenerate: names}
	parameters := []string{"paths=source_relative"}
	added := map[string]bool{}
	var add func(protoreflect.FileDescriptor) // The request must list each file after its imports.
	add = func(file protoreflect.FileDescriptor) {
		if added[file.Path()] {
			return
		}

		added[file.Path()] = true
		for i := range file.Imports().Len() {
			add(file.Imports().Get(i))
		}

		descriptor := protodesc.ToFileDescriptorProto(file)
		request.ProtoFile = append(request.ProtoFile, descriptor)
		if descriptor.GetOptions().GetGoPackage() == "" {
			parts := strings.Split(descriptor.GetPackage(), ".")
			goPackage := strings.Join(parts[max(0, len(parts)-2):], "") // ticket.v1 becomes ticketv1.
			importPath := path.Join(module, path.Dir(file.Path()))
			// The M parameter of protoc-gen-go assigns a Go import path and package name to a .proto file.
			parameters = append(parameters, fmt.Sprintf("M%s=%s;%s", file.Path(), importPath, goPackage))
		}
	}
	for _, file := range compiled {
		add(file)
	}

	request.Parameter = new(strings.Join(parameters, ","))
	plugin, err := protogen.Options{}.New(request)
	if err != nil {
		return nil, err
	}

	for _, file := range plugin.Files {
		if file.Generate {
			gengo.GenerateFile(plugin, file)
		}
	}

	response := plugin.Response()
	if response.Error != nil {
		return nil, errors.New(response.GetError())
	}

	return response.File, nil
}
