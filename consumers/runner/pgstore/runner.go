package pgstore

import (
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
)

// Models returns the read models of projections, for Migrate.
func Models(projections ...pgmodel.Projection) []pgmodel.ReadModel {
	var out []pgmodel.ReadModel
	for _, p := range projections {
		out = append(out, p.Model)
	}

	return out
}

// Runner returns a runner for a version of a projection. The version's tables must exist: Migrate creates those of
// the active version, Versions.Prepare those of later ones. base is that of Projection.Config.
func (s *Store) Runner(p pgmodel.Projection, version int, base runner.Config) (*runner.Runner, error) {
	sink, err := s.Sink(p.Model, version)
	if err != nil {
		return nil, err
	}

	c, err := p.Config(base)
	if err != nil {
		return nil, err
	}

	c.Version, c.Sink = version, sink
	return runner.New(c)
}
