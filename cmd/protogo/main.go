// Command protogo runs protoc-gen-go without protoc. It compiles all .proto files of the module that it runs in, and
// writes the Go code beside each. `cqrsflow init` sets it up for `go generate`:
//
//	tool github.com/cqrsflow/cqrsflow/cmd/protogo // in go.mod
//	//go:generate go tool protogo                 // in a Go file
//
// Imports are relative to the module's root. The well-known types, buf/validate/validate.proto and
// cqrsflow/type/v1/money.proto need no file. The option go_package is optional: by default, the package ticket.v1 is
// ticketv1 in Go. The code is that of protoc-gen-go, so protoc or buf can take over at any time.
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
	gengo "google.golang.org/protobuf/cmd/protoc-gen-go/internal_gengo"
	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/pluginpb"

	_ "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1" // likewise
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

	names, err := schemas(os.DirFS(root))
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

// schemas returns the .proto files of a module, without the folders that `go build ./...` leaves out.
func schemas(module fs.FS) (names []string, err error) {
	err = fs.WalkDir(module, ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case e.IsDir():
			_, err := fs.Stat(module, name+"/go.mod")
			if err == nil || e.Name() == "vendor" || e.Name() == "testdata" || strings.ContainsAny(e.Name()[:1], "._") {
				return fs.SkipDir
			}
		case path.Ext(name) == ".proto":
			names = append(names, name)
		}

		return nil
	})
	if err == nil && len(names) == 0 {
		err = errors.New("the module has no .proto file")
	}

	return names, err
}

func generate(root, module string, names []string) ([]*pluginpb.CodeGeneratorResponse_File, error) {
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
	var add func(protoreflect.FileDescriptor) // a file comes after its imports
	add = func(file protoreflect.FileDescriptor) {
		if added[file.Path()] {
			return
		}

		added[file.Path()] = true
		for i := range file.Imports().Len() {
			add(file.Imports().Get(i))
		}

		d := protodesc.ToFileDescriptorProto(file)
		request.ProtoFile = append(request.ProtoFile, d)
		if d.GetOptions().GetGoPackage() == "" {
			parts := strings.Split(d.GetPackage(), ".")
			parameters = append(parameters,
				fmt.Sprintf("M%s=%s;%s", file.Path(), path.Join(module, path.Dir(file.Path())),
					strings.Join(parts[max(0, len(parts)-2):], "")))
		}
	}
	for _, file := range compiled {
		add(file)
	}

	request.Parameter = proto.String(strings.Join(parameters, ","))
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
