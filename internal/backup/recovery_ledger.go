package backup

import (
	"context"
	"errors"

	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

// verb is the name under which a recovery is recorded.
const verb jobs.Verb = "recover"

// LostDropsNote is printed after every loss, because nothing shows whether the operations topic is complete: it may
// have been truncated, or partly mirrored.
const LostDropsNote = "Recorded drops may be lost, and their jobs can then be attempted again. Before you resume a " +
	"consumer, check that `cqrsflow operations` lists its drops."

// record pauses the consumers, and records the recovery. It must precede the step that lets the roles start. The pauses
// come first, because a missing operations topic may be all that stops the roles.
func (s *survey) record(ctx context.Context, loss string) error {
	if err := s.pauseConsumers(ctx, loss); err != nil {
		return err
	}

	if err := s.Program.Topology(s.Client, s.Settings).EnsureOperationsTopic(ctx); err != nil {
		return err
	}

	options, err := s.Settings.Kafka.Options()
	if err != nil {
		return err
	}

	log := operations.New(s.Client, options, s.Settings.General.Prefix)
	_, err = log.Append(ctx, jobs.Operation{Action: jobs.Action{Verb: verb, Details: loss}})
	return err
}

// recoverOperations recovers a system whose logs are intact. It does nothing unless the operations topic is missing.
func (s *survey) recoverOperations(ctx context.Context, result *Result) error {
	err := s.Program.Topology(s.Client, s.Settings).CheckOperationsTopic(ctx)
	if !errors.Is(err, topology.ErrNotApplied) {
		return err
	}

	result.Lost = []topology.Loss{{Topic: topology.OperationsTopic(s.Settings.General.Prefix)}}
	result.Notes = s.describePauses()
	return s.record(ctx, "the recorded operations were lost")
}
