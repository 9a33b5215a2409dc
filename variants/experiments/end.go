package experiments

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/assignments"
)

const (
	// endInterval is the time between two checks for experiments that have reached their planned end.
	endInterval = time.Second
	// endTimeout limits the wait for the outcome of EndExperiment.
	endTimeout = 10 * time.Second
	// endRetryDelay is the pause after a failure.
	endRetryDelay = 10 * time.Second
)

// endExperiments stops each experiment at its planned end, until ctx ends. Every process with the role "api" runs it,
// so an end is not missed while one of them is down. A repeated command has no effect.
func endExperiments(ctx context.Context, services *program.Services, follower *assignments.Follower) {
	for backoff.Sleep(ctx, endInterval) == nil {
		for _, id := range follower.Overdue(services.Now()) {
			if err := sendEnd(ctx, services, id); err != nil && ctx.Err() == nil {
				services.Log.Warn("an experiment has reached its planned end, but could not be stopped; trying again",
					"experiment", string(id), "error", err)
				_ = backoff.Sleep(ctx, endRetryDelay) // the outer loop checks ctx
			}
		}
	}
}

// sendEnd sends EndExperiment, and waits for its outcome.
func sendEnd(ctx context.Context, services *program.Services, id event.StreamID) error {
	ctx, cancel := context.WithTimeout(ctx, endTimeout)
	defer cancel()

	command := wire.Command{ID: uuid.NewString(), Type: codec.Name(&experimentv1.EndExperiment{}), Stream: id}
	sender := services.Senders.ForService(wire.AppService)
	outcome, err := sender.Do(ctx, command, aggregate.Name, codec.ContentTypeProtobuf, nil)
	if err != nil {
		return err
	}
	if outcome.Kind != event.Accepted {
		return fmt.Errorf("the command was refused: %s: %s", outcome.Code, outcome.Message)
	}

	return nil
}
