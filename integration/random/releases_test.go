//go:build integration || full

package random_test

import (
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

// release is a build with the versions that it declares. The versions are settings of the program, so that a new
// release needs no compilation.
type release struct {
	build int
	// deciderVersion and listVersion belong to the accounts and the payouts, and schemaVersion to the statements.
	deciderVersion, listVersion, schemaVersion int
}

var firstRelease = release{build: 1, deciderVersion: 1, listVersion: 1, schemaVersion: 1}

// build is an executable of the program. There are two, because one executable cannot have two versions of a message.
type build struct {
	number int
	// hasMutants is true if mutantEnv can switch on a planted fault.
	hasMutants bool
}

// builds contains the executables that exist.
var builds struct {
	sync.Mutex
	dir  string
	done []build
}

func (b build) path() string {
	return filepath.Join(builds.dir, fmt.Sprintf("build%d-mutants-%t", b.number, b.hasMutants))
}

// buildReleases builds the executables that a plan needs, unless they exist.
func buildReleases(p plan, hasMutants bool) (err error) {
	builds.Lock()
	defer builds.Unlock()
	if builds.dir == "" {
		if builds.dir, err = os.MkdirTemp("", "cqrsflow-test-"); err != nil {
			return err
		}
	}

	needed := []build{{number: 1, hasMutants: hasMutants}}
	if slices.ContainsFunc(p, needsSecondBuild) {
		needed = append(needed, build{number: 2, hasMutants: hasMutants})
	}

	for _, b := range needed {
		if slices.Contains(builds.done, b) {
			continue
		}

		if err := b.compile(); err != nil {
			return err
		}

		builds.done = append(builds.done, b)
	}

	return nil
}

func removeReleases() { _ = os.RemoveAll(builds.dir) }

// adaptSources makes the only changes between the program under test and a release.
func adaptSources(sources overlay) error {
	return errors.Join(allowShortWindow(sources), recognizeRollbacks(sources))
}

// recognizeRollbacks gives the check for deleted handlers the real checksum of the executable, although each process
// poses as a new one. Otherwise a rollback would look like a release that has deleted a handler.
func recognizeRollbacks(sources overlay) error {
	const file = "internal/app/program/describe.go"
	return sources.apply(edit{file, "Executable:     executable,", "Executable: executable[:8],"})
}

// allowShortWindow lowers the minimum of the deduplication window, which normally lasts at least as long as a
// signature, and so longer than a run. With the default window, the change has no effect.
func allowShortWindow(sources overlay) error {
	const file = "producer/internal/processor/config.go"
	lowerLimit := edit{file, "case c.WindowAge < time.Minute:", "case c.WindowAge < time.Second:"}
	signatures := edit{file, "signatureAge, c.Services.MaxValid())", "min(signatureAge, c.WindowAge))"}
	return errors.Join(sources.apply(lowerLimit), sources.apply(signatures))
}

func (b build) compile() error {
	sources := overlay{}
	if err := adaptSources(sources); err != nil {
		return err
	}

	if b.hasMutants {
		if err := plantMutants(sources); err != nil {
			return err
		}
	}

	if b.number == 2 {
		code, err := generateSecondSchema()
		if err != nil {
			return err
		}

		sources["integration/random/internal/bank/v1/bank.pb.go"] = string(code)
	}

	overlayFile, err := sources.write(builds.dir)
	if err != nil {
		return err
	}

	return testprogram.Build("./program", b.path(), "-overlay", overlayFile)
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
