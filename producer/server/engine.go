package server

import (
	"context"

	"github.com/cqrsflow/cqrsflow/producer/internal/processor"
)

// Processor reads commands from their topics, decides them, and appends their events and outcomes. It is an interface
// so that the importers of this package do not compile the generic types of the local store again.
type Processor interface {
	// Run decides commands until ctx ends.
	Run(ctx context.Context) error
	// Status returns the assigned partitions, and whether all workers have joined the consumer group.
	Status() (partitions []processor.Partition, joined bool, joinErr error)
}

// ProcessorConfig configures a processor.
type ProcessorConfig = processor.Config

// NewProcessor returns a processor without the rest of the role command, for tests and benchmarks.
func NewProcessor(cfg ProcessorConfig) (Processor, error) {
	created, err := processor.NewProcessor(cfg)
	if err != nil {
		return nil, err
	}

	return created, nil
}
