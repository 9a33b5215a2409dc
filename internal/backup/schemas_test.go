//go:build integration || full

package backup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
)

func TestRestoreRejectsEventsThatItWouldMisread(t *testing.T) {
	t.Parallel()
	l := newFixture(t, 1, school.Parts())

	// The backup was taken by a release in which a field of CourseOpened had another number.
	f := newForgery(t)
	last := f.manifests[len(f.manifests)-1]
	path := filepath.Join(last.dir, schemasFile)
	encoded, err := os.ReadFile(path)
	require.NoError(t, err)
	var set descriptorpb.FileDescriptorSet
	require.NoError(t, proto.Unmarshal(encoded, &set))
	for _, file := range set.File {
		for _, message := range file.MessageType {
			if message.GetName() == "CourseOpened" {
				message.Field[0].Number = proto.Int32(99)
			}
		}
	}

	encoded, err = proto.Marshal(&set)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, encoded, 0o600))
	last.Schemas.SHA256 = checksum(encoded)
	last.Schemas.Bytes = int64(len(encoded))
	f.seal()

	restorer := NewRestorer(l.System, Options{Path: f.dir})
	defer restorer.Close()
	l.assertError(restorer.Check(t.Context()), event.ErrConfig,
		"CourseOpened.title has the number 1, but was recorded with 99")
}
