package app

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// readinessInterval is how often readiness is checked by a caller that waits for it.
const readinessInterval = 25 * time.Millisecond

// system is a process that has started.
type system struct {
	*program.Services
	stages *stages
	// backends are the handlers behind the gateway, by name.
	backends map[string]http.Handler
	// handler serves the public port.
	handler http.Handler
	// opsURL is the address of the operations port for clients on this machine.
	opsURL string
	// notes are lines for the first screen of `cqrsflow dev`.
	notes []string
	// finishers are the features' functions of program.Served.Finish.
	finishers []func(context.Context) ([]string, error)
	// schemaRegistry is nil in a program without registry.Part.
	schemaRegistry *serde.Client
}

// Started describes a process with embedded servers to `cqrsflow dev`.
type Started struct {
	*program.Services
	DevFile datadir.DevFile
	// Backends are the handlers behind the gateway, by name.
	Backends map[string]http.Handler
	// Finish blocks until every component that the process needs is ready, and then runs the last steps of the
	// features. While it waits, it calls progress with the number of records that the projections have processed, and
	// their total. It returns the notes of the whole start, for the first screen.
	Finish func(ctx context.Context, progress func(done, total int64)) (notes []string, err error)
}

// finish implements Started.Finish.
func (s *system) finish(ctx context.Context, progress func(done, total int64)) (notes []string, err error) {
	isPending := func(part ops.Part) bool {
		return !part.Ready && !part.Waiting && !strings.HasPrefix(part.Name, program.Finishing)
	}
	for slices.ContainsFunc(s.Ops.Readiness().Parts, isPending) {
		progress(s.Consumers.Progress())
		if err := backoff.Sleep(ctx, readinessInterval); err != nil {
			return nil, err
		}
	}

	notes = slices.Clone(s.notes)
	for _, finish := range s.finishers {
		more, err := finish(ctx)
		if err != nil {
			return nil, err
		}

		notes = append(notes, more...)
	}

	return notes, nil
}
