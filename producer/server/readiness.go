package server

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor"
)

// registerReadiness adds the processor to /readyz.
func registerReadiness(env *process.Env, proc *processor.Processor) {
	isReady := func() (bool, string) {
		if onlyWarmsUp(proc) {
			return false, describeWarmUp(proc.FollowedStores())
		}

		return processorReady(proc.Status())
	}
	// onlyWaitsForServers reports whether no partition has an error other than an unavailable server.
	onlyWaitsForServers := func() bool {
		if proc.IsWarmingUp() {
			return false // after a suspension, the process cannot stand in for another one yet
		}

		partitions, _, _ := proc.Status()
		return !slices.ContainsFunc(partitions, func(partition processor.Partition) bool {
			return partition.Err != nil && !errors.Is(partition.Err, event.ErrUnavailable)
		})
	}
	env.Ops.RegisterDependent(config.RoleCommand, isReady, onlyWaitsForServers)
}

// processorReady reports whether every worker has joined the group and all assigned partitions are serving. It also
// returns a description for /readyz.
func processorReady(partitions []processor.Partition, joined bool, joinErr error) (bool, string) {
	if !joined && joinErr != nil {
		return false, "not in the group: " + joinErr.Error()
	}

	if !joined {
		return false, "waiting for the group to assign partitions"
	}

	for _, partition := range partitions {
		if partition.State != "serving" {
			reason := fmt.Sprintf("%s/%d is %s", partition.Aggregate, partition.Number, partition.State)
			if partition.Err != nil {
				reason += ": " + partition.Err.Error()
			}

			return false, reason
		}
	}

	return true, fmt.Sprintf("%d partitions", len(partitions))
}
