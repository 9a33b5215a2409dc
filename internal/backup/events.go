package backup

import (
	"context"
	"iter"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
)

// PartitionCopy contains the events of one partition in all increments of a backup.
type PartitionCopy struct {
	Log       string
	Partition int32
	// TopicID is the ID of the events topic, in hexadecimal. The backup has the events before the offset End.
	TopicID string
	End     int64
	// Events iterates over the events in order. They have no boundary and no command offset.
	Events iter.Seq2[*event.Envelope, error]
}

// OpenEvents checks the files of a backup's events as [Verify] does, and returns its partitions.
func OpenEvents(ctx context.Context, s System, dir string) (partitions []PartitionCopy, err error) {
	manifests, err := readCompleteManifests(dir)
	if err != nil {
		return nil, err
	}

	if err := verify(ctx, s, manifests); err != nil {
		return nil, err
	}

	runs := runsOf(manifests)
	for _, p := range manifests[len(manifests)-1].Partitions {
		i := slices.IndexFunc(runs, func(r *run) bool { return r.log == p.Log && r.partition == p.Partition })
		partitions = append(partitions, PartitionCopy{
			Log:       p.Log,
			Partition: p.Partition,
			TopicID:   p.TopicID,
			End:       p.NextEvent,
			Events:    runs[i].events,
		})
	}

	return partitions, nil
}

// events iterates over the events of the run. An error ends the iteration.
func (r *run) events(yield func(*event.Envelope, error) bool) {
	for cmd, err := range r.commands {
		if err != nil {
			yield(nil, err)
			return
		}

		for i := range cmd.events {
			if !cmd.isEventless() && !yield(&cmd.events[i], nil) {
				return
			}
		}
	}
}
