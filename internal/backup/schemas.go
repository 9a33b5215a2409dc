package backup

import (
	"fmt"
	"path/filepath"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/kafka/evolution"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// misreadTypes compares the application's event schemas with those in a backup's increment. It returns an error for
// each event type that the application would misread. The caller reports such an error only if the backup has an event
// of that type.
func misreadTypes(m *manifest, types []*aggregates.Type) (map[string]error, error) {
	path := filepath.Join(m.dir, m.Schemas.Name)
	encoded, err := bounded.ReadFile(path, 64*bounded.MiB)
	if err != nil {
		return nil, err
	}

	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(encoded, &set); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", event.ErrCorrupt, path, err)
	}

	files, err := protodesc.NewFiles(&set)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", event.ErrCorrupt, path, err)
	}

	misread := map[string]error{}
	for _, aggregate := range types {
		for _, name := range aggregate.Events {
			// found is nil if the type is newer than the backup.
			found, _ := files.FindDescriptorByName(protoreflect.FullName(name))
			recorded, ok := found.(protoreflect.MessageDescriptor)
			if !ok {
				continue
			}

			differences := ""
			current := evolution.Describe(aggregate.Messages[name].Descriptor())
			for _, difference := range evolution.CompareEvent(evolution.Describe(recorded), current) {
				differences += "\n  " + difference.Message
			}

			if differences != "" {
				misread[name] = fmt.Errorf("%w: this program would misread the backup's events of the type %s:%s",
					event.ErrConfig, name, differences)
			}
		}
	}

	return misread, nil
}
