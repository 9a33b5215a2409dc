package readmodel

import (
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Projection is a read model, and the events that it reads.
type Projection struct {
	Model ReadModel
	// Aggregates are the aggregate types or whole boundaries to read. If it is empty, the projection reads all
	// aggregates of the base configuration (see runner.ConfigOf).
	Aggregates []string
	// The following fields are copied to the fields of runner.Config with the same names.
	Wants        map[string][]string
	Filter       func(*event.Envelope) bool
	AllOutcomes  bool
	WantsOutcome func(*wire.Outcome) bool
	Sources      []Source
	Raw          bool
	OwnsBodies   bool
	Coalesces    bool
	BatchRecords int

	WithoutPersonalData bool
}
