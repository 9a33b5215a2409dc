package apitest

import (
	"cmp"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/app/apiserver"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// Setup is the configuration of an API together with the sources of its query service.
type Setup struct {
	apiserver.Config
	queryserver.Sources
	// Aggregates and Logger are for both.
	Aggregates []*aggregates.Type
	Logger     *slog.Logger
	// Access is nil if policies are off.
	Access access.Policies
	// Models are the read models of Cqrs-Wait-For: sql, unless WaitFor is set.
	Models []readstore.Model
}

// APIConfig creates the query service, and returns the configuration of the API.
func (s Setup) APIConfig() (apiserver.Config, error) {
	s.Sources.Aggregates = s.Aggregates
	s.Sources.Logger = s.Logger
	log := cmp.Or(s.Logger, slog.Default())
	guard := access.Config{Aggregates: s.Aggregates, Policies: s.Access, Logger: log}
	for _, custom := range s.CustomQueries {
		if custom.Reads.Tenanted {
			guard.TenantQueries = append(guard.TenantQueries, custom.Action)
		}
	}

	s.Config.Guard = access.NewGuard(guard)
	s.Sources.Guard = s.Config.Guard
	s.HasLogin = s.Authenticate != nil
	if s.WaitFor == nil {
		s.WaitFor = queryserver.WaitFor(s.Models, s.Lists)
	}

	service, err := queryserver.FromSources(s.Sources)
	s.Config.Aggregates = s.Aggregates
	s.Config.Logger = s.Logger
	s.Reads = service
	return s.Config, err
}
