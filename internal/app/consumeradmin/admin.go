// Package consumeradmin carries out the requests of operators about projections, subscribers and reactors: it lists,
// retries and drops dead letters, and it rebuilds, rolls back and drops versions of projections.
//
// The operations port offers these functions. The command line calls that port instead of using the stores directly,
// because the running process holds the locks of embedded stores.
package consumeradmin

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
)

// Kind is what a consumer does with events. The API shows it.
type Kind string

// The kinds of consumers.
const (
	// Rows is a projection into PostgreSQL tables.
	Rows Kind = "rows"
	// Index is a search index that contains a copy of a projection's rows. A process can be ready before the index is
	// complete, because PostgreSQL can search in the meantime.
	Index Kind = "index"
	// Subscriber calls functions. It is never rebuilt, because that would repeat its side effects.
	Subscriber Kind = "subscriber"
)

// ReactorVersion is the version in the consumer group ID of every reactor. Reactors are never rebuilt.
const ReactorVersion = 1

// Projection is a consumer whose store is open in this process, either for writing or only for reading.
type Projection struct {
	Kind          Kind
	SchemaVersion int
	Store         rebuild.Store
	// Runner configures the loops that read the log for this projection. Its version and its sink are not set, because
	// they differ for each version of the projection.
	Runner runner.Config
}

// Admin manages the consumers of a system. Do not change its fields after the first call of a method. The methods are
// safe for concurrent use.
type Admin struct {
	// Prefix is the prefix of the system's topics and consumer groups.
	Prefix string
	// Names are the names of all consumers that the program can have. Other consumers in Store count as removed.
	Names []string
	// Projections are the projections whose store is open in this process.
	Projections []Projection
	// Drivers contains a driver for each projection that this process writes. A driver starts and stops the runners of
	// the projection's versions.
	Drivers  []*rebuild.Driver
	Reactors []*reactors.Reactor
	Inbounds []Inbound
	// RemovedInbounds are no longer in the program, but may still have dead letters.
	RemovedInbounds []Inbound
	// Store is nil if no role of the process uses PostgreSQL.
	Store *pgstore.Store
	Kafka *kadm.Client
	Log   *slog.Logger
}

// Projection returns the projection with the given name. The error wraps event.ErrInvalid if the name is empty, and
// event.ErrNotFound if the process has not opened such a projection.
func (a *Admin) Projection(name string) (*Projection, error) {
	if name == "" {
		return nil, errNoProjectionName
	}

	var names []string
	for i := range a.Projections {
		projection := &a.Projections[i]
		if projection.Runner.Name == name {
			return projection, nil
		}

		names = append(names, projection.Runner.Name)
	}

	return nil, fmt.Errorf("%w: this process has no projection %q; it has %s",
		event.ErrNotFound, name, strings.Join(names, ", "))
}

var errNoProjectionName = fmt.Errorf("%w: projection is missing", event.ErrInvalid)

// Progress returns the sum of the checkpoints and the sum of the end offsets of the projections that this process
// writes.
func (a *Admin) Progress() (done, total int64) {
	for _, driver := range a.Drivers {
		for _, running := range driver.Runners() {
			for _, partition := range running.Status().Partitions {
				if partition.End >= 0 {
					done += min(partition.Checkpoint.Next, partition.End)
					total += partition.End
				}
			}
		}
	}

	return done, total
}

// GroupUnavailable reports whether err means that the state of a consumer group is not known, for example because its
// coordinator is changing. A group that does not exist is known: it has no members and no offsets.
func GroupUnavailable(err error) bool {
	return err != nil && !errors.Is(err, kerr.GroupIDNotFound)
}
