package random_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	gengo "google.golang.org/protobuf/cmd/protoc-gen-go/internal_gengo"
	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/pluginpb"

	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testprogram"
)

// releasesDir contains the executables, once buildReleases has been called.
var releasesDir string

func executable(release int) string {
	return filepath.Join(releasesDir, fmt.Sprint("release", release))
}

// buildReleases builds the program twice, because one executable cannot have two versions of a message. For the second
// release, an overlay replaces the generated code.
var buildReleases = sync.OnceValue(func() (err error) {
	if releasesDir, err = os.MkdirTemp("", "cqrsflow-test-"); err != nil {
		return err
	}

	overlay, err := writeOverlay()
	if err != nil {
		return err
	}

	return errors.Join(
		testprogram.Build("./program", executable(1)),
		testprogram.Build("./program", executable(2), "-overlay", overlay))
})

func removeReleases() { _ = os.RemoveAll(releasesDir) }

// writeOverlay returns the path of a file for `go build -overlay`.
func writeOverlay() (string, error) {
	code, err := generateSecondSchema()
	if err != nil {
		return "", err
	}

	codeFile := filepath.Join(releasesDir, "bank.pb.go")
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{"internal/bank/v1/bank.pb.go": codeFile}})
	if err != nil {
		return "", err
	}

	overlayFile := filepath.Join(releasesDir, "overlay.json")
	return overlayFile, errors.Join(os.WriteFile(codeFile, code, 0o600), os.WriteFile(overlayFile, overlay, 0o600))
}

// generateSecondSchema returns the Go code of bank.proto, with a person's nickname reserved.
func generateSecondSchema() ([]byte, error) {
	schema := protodesc.ToFileDescriptorProto(bankv1.File_bank_v1_bank_proto)
	person := new(bankv1.Person).ProtoReflect().Descriptor()
	reserveField(schema.MessageType[person.Index()], person.Fields().ByName("nickname").Index())

	// A request lists each file after its imports.
	request := &pluginpb.CodeGeneratorRequest{FileToGenerate: []string{schema.GetName()}}
	request.ProtoFile = append(request.ProtoFile,
		protodesc.ToFileDescriptorProto(descriptorpb.File_google_protobuf_descriptor_proto))
	for i, imports := 0, person.ParentFile().Imports(); i < imports.Len(); i++ {
		request.ProtoFile = append(request.ProtoFile, protodesc.ToFileDescriptorProto(imports.Get(i)))
	}

	request.ProtoFile = append(request.ProtoFile, schema)
	plugin, err := protogen.Options{}.New(request)
	if err != nil {
		return nil, err
	}

	return gengo.GenerateFile(plugin, plugin.FilesByPath[schema.GetName()]).Content()
}

func reserveField(message *descriptorpb.DescriptorProto, index int) {
	field := message.Field[index]
	message.Field = slices.Delete(message.Field, index, index+1)
	message.ReservedName = append(message.ReservedName, field.GetName())
	message.ReservedRange = append(message.ReservedRange,
		&descriptorpb.DescriptorProto_ReservedRange{Start: field.Number, End: new(field.GetNumber() + 1)})
}
