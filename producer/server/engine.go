package server

import "github.com/cqrsflow/cqrsflow/producer/internal/processor"

type (
	// Processor reads commands from their topics, decides them, and appends their events and outcomes.
	Processor = processor.Processor
	// ProcessorConfig configures a Processor.
	ProcessorConfig = processor.Config
	// ProcessorHooks observe the work of a Processor.
	ProcessorHooks = processor.Hooks
)

// NewProcessor returns a processor without the rest of the role command, for tests and benchmarks.
func NewProcessor(cfg ProcessorConfig) (*Processor, error) { return processor.NewProcessor(cfg) }
