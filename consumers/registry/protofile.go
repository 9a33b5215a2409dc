package registry

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/cqrsflow/cqrsflow/internal/schema/serde"
)

// parseProtoFile parses a protobuf schema of the registry. A type from an import without a reference becomes a
// placeholder, because Confluent's clients have many built-in files that they do not register.
func parseProtoFile(schema serde.Schema) (protoreflect.FileDescriptor, error) {
	imports := new(protoregistry.Files)
	for _, reference := range schema.References {
		if _, err := imports.FindFileByPath(reference.Name); err == nil {
			continue // Two schemas refer to different versions of this file.
		}

		file, err := linkProtoFile(reference.Name, reference.Text, imports)
		if err == nil {
			err = imports.RegisterFile(file)
		}
		if err != nil {
			return nil, fmt.Errorf("the import %s is invalid: %w", reference.Name, err)
		}
	}

	// The parentheses keep the name distinct from the paths of imports.
	file, err := linkProtoFile("(schema)", schema.Text, imports)
	if err != nil {
		return nil, fmt.Errorf("the schema is invalid: %w", err)
	}

	return file, nil
}

func linkProtoFile(path, text string, imports *protoregistry.Files) (protoreflect.FileDescriptor, error) {
	file, err := readProtoFile(path, text)
	if err != nil {
		return nil, err
	}

	file.Name = &path
	return protodesc.FileOptions{AllowUnresolvable: true}.New(file, imports)
}

// readProtoFile accepts the text of a .proto file, or a descriptor in base64. Confluent's Python client registers the
// second form, and some registries return a schema as they have received it.
func readProtoFile(path, text string) (*descriptorpb.FileDescriptorProto, error) {
	if serialized, err := base64.StdEncoding.DecodeString(text); err == nil {
		file := new(descriptorpb.FileDescriptorProto)
		return file, proto.Unmarshal(serialized, file)
	}

	problems := reporter.NewHandler(nil)
	syntax, err := parser.Parse(path, strings.NewReader(text), problems)
	if err != nil {
		return nil, err
	}

	const validate = true
	parsed, err := parser.ResultFromAST(syntax, validate, problems)
	if err != nil {
		return nil, err
	}
	if _, err := options.InterpretUnlinkedOptions(parsed); err != nil {
		return nil, err
	}

	return parsed.FileDescriptorProto(), nil
}
