package experiment

import (
	"google.golang.org/protobuf/proto"

	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

// Evolve returns the state after an event. It shares nothing mutable with the state before. Unknown events leave the
// state unchanged; the codec passes none, and a test checks that every registered event is handled.
func Evolve(s *experimentv1.ExperimentState, e proto.Message) *experimentv1.ExperimentState {
	next := proto.CloneOf(s)
	evolve(next, proto.CloneOf(e))
	return next
}

// evolve modifies s and reports whether it knows the event. Neither s nor e may be shared.
func evolve(s *experimentv1.ExperimentState, e proto.Message) bool {
	switch e := e.(type) {
	case *experimentv1.ExperimentDefined:
		s.Status, s.Plan, s.DefinedAt = defined, e.GetPlan(), e.GetDefinedAt()
	case *experimentv1.ExperimentStarted:
		s.Status, s.StartedAt = running, e.GetStartedAt()
	case *experimentv1.ExperimentWidened:
		if s.Plan != nil {
			s.Plan.Coverage = new(e.GetCoverage())
		}
	case *experimentv1.ExperimentStopped:
		s.Status, s.StopReason, s.StoppedAt = stopped, e.GetReason(), e.GetStoppedAt()
	case *experimentv1.OutcomeRecorded: // only the read model adds them up
	default:
		return false
	}
	return true
}
