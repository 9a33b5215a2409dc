package rebuild

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// describeTimeout limits how long checkAbandoned can delay the other work of the driver.
const describeTimeout = time.Second

// HasAbandonedVersion reports whether another release has requested a version that no process updates. Erasures wait
// for such a version. The driver does not cancel it, because the processes of that release may be about to start.
func (d *Driver) HasAbandonedVersion() bool { return d.hasAbandonedVersion.Load() }

// checkAbandoned sets the result of HasAbandonedVersion. If Kafka does not respond, the last result remains.
func (d *Driver) checkAbandoned(ctx context.Context, versions []Version) {
	building, isBuilding := Of(versions, operator.VersionBuilding)
	if !isBuilding || d.canUpdate(building) {
		d.hasAbandonedVersion.Store(false)
		return
	}

	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()

	id := consumerinfo.GroupID(d.cfg.Runner.Prefix, d.Name(), building.Number)
	groups, _ := d.cfg.Admin.DescribeGroups(ctx, id) // After an error, the group is missing or has the error.
	group, hasResponse := groups[id]
	if hasResponse && (group.Err == nil || errors.Is(group.Err, kerr.GroupIDNotFound)) {
		d.hasAbandonedVersion.Store(len(group.Members) == 0)
	}
}
