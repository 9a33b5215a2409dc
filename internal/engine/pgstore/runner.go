package pgstore

import (
	"github.com/cqrsflow/cqrsflow/internal/engine/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

// Models returns the read models of projections, for Migrate.
func Models(projections ...pgmodel.Projection) []pgmodel.ReadModel {
	var out []pgmodel.ReadModel
	for _, p := range projections {
		out = append(out, p.Model)
	}

	return out
}

// Runner returns a runner for a version of a projection. The version's tables must exist: Migrate creates them for the
// active version, and Versions.Prepare for later versions. base contains the settings that all projections share;
// pgmodel.Projection.Config completes it.
func (s *Store) Runner(projection pgmodel.Projection, version int, base runner.Config) (*runner.Runner, error) {
	sink, err := s.Sink(projection.Model, version)
	if err != nil {
		return nil, err
	}

	cfg, err := projection.Config(base)
	if err != nil {
		return nil, err
	}

	cfg.Version = version
	cfg.Sink = sink
	return runner.New(cfg)
}
