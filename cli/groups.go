package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// consumerGroups returns a function that lists the IDs of the consumer groups of all roles: the command processor, the
// reactors, and the versions of projections that exist in Kafka.
func consumerGroups(
	settings *config.Settings,
	prog *program.Program,
	admin *kadm.Client,
) func(context.Context) ([]string, error) {
	prefix := settings.General.Prefix
	names := prog.StoredNames(settings)
	return func(ctx context.Context) ([]string, error) {
		existing, err := admin.ListGroups(ctx)
		if err != nil {
			return nil, fmt.Errorf("%w: list the consumer groups: %w", event.ErrUnavailable, err)
		}

		groups := []string{topology.ProcessorGroup(settings.General.Prefix)}
		for _, consumer := range prog.Descriptions() {
			if consumer.IsTransactional {
				groups = append(groups, consumer.Group(prefix))
			}
		}

		for _, id := range existing.Groups() {
			if isProjectionGroup(id, prefix, names) {
				groups = append(groups, id)
			}
		}

		return groups, nil
	}
}

// isProjectionGroup reports whether a consumer group belongs to any version of the named projections and subscribers.
func isProjectionGroup(id, prefix string, names []string) bool {
	for _, name := range names {
		// A group ID ends in the version number. Build the ID for version 1, and remove that number.
		withoutVersion := strings.TrimSuffix(consumerinfo.GroupID(prefix, name, 1), "1")
		version, ok := strings.CutPrefix(id, withoutVersion)
		if !ok {
			continue
		}

		if _, err := strconv.Atoi(version); err == nil {
			return true
		}
	}

	return false
}
