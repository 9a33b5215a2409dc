package admin

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

func TestAbandonedRebuildIsReported(t *testing.T) {
	const ownSchemaVersion = 2
	for name, c := range map[string]struct {
		schemaVersion int
		members       int
		isRemoved     bool
		isReported    bool
	}{
		"a later release was rolled back": {schemaVersion: 3, isReported: true},
		"an earlier release was replaced": {schemaVersion: 1, isReported: true},
		"a later release is building":     {schemaVersion: 3, members: 1},
		"this release has yet to begin":   {schemaVersion: ownSchemaVersion},
		"this release is building":        {schemaVersion: ownSchemaVersion, members: 1},
		"the consumer was removed":        {schemaVersion: ownSchemaVersion, isRemoved: true},
	} {
		t.Run(name, func(t *testing.T) {
			admin := &Admin{Prefix: "shop"}
			stored := admin.NewVersioned(consumerinfo.Projection, new(postgres.Versions), runner.Config{Name: "orders"})
			stored.SchemaVersion = ownSchemaVersion
			if c.isRemoved {
				stored = admin.NewVersioned(consumerinfo.Projection, nil, runner.Config{Name: "orders"})
			}

			measured := &Measurement{
				admin: admin,
				progress: []postgres.Progress{
					{Consumer: "orders", Version: 4, SchemaVersion: ownSchemaVersion, State: operator.VersionActive},
					{Consumer: "orders", Version: 5, SchemaVersion: c.schemaVersion, State: operator.VersionBuilding},
				},
				groups: map[string]group{
					stored.groupID(4): {members: 1},
					stored.groupID(5): {members: c.members},
				},
			}

			status, err := stored.Status(t.Context(), measured)
			require.NoError(t, err)
			if c.isReported {
				assert.Contains(t, status.Problem, "cqrsflow projection cancel orders")
			} else {
				assert.Empty(t, status.Problem)
			}
		})
	}
}
