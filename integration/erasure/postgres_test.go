//go:build full

package erasure_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
)

// findInPostgres searches all rows of all tables and materialized views, in all schemas.
func (s *system) findInPostgres(t *testing.T, texts []string) (findings []finding) {
	places := map[string]place{}
	for _, version := range s.projectionVersions(t) {
		places[s.schemaOf(version)] = version.place()
	}

	tables, err := validate.DumpTables(t.Context(), s.connect(t))
	require.NoError(t, err)

	for _, table := range tables {
		findings = append(findings, findIn([]byte(table.Content), texts, table.Name, places[table.Schema])...)
	}

	return findings
}

// projectionVersion is a version of a read model.
type projectionVersion struct {
	Projection string
	Version    int
	State      string
}

func (v projectionVersion) isRetired() bool { return v.State == "retired" }

// place returns the entry that a receipt needs for this very version. No receipt can admit a version that is in use.
func (v projectionVersion) place() place {
	if !v.isRetired() {
		return place{}
	}

	return place{name: "projection-version", description: fmt.Sprintf("Version %d of %s ", v.Version, v.Projection)}
}

func (s *system) projectionVersions(t *testing.T) []projectionVersion {
	rows, _ := s.connect(t).Query(t.Context(), `SELECT consumer, version, state FROM versions`)
	versions, err := pgx.CollectRows(rows, pgx.RowToStructByPos[projectionVersion])
	require.NoError(t, err)
	return versions
}

func (s *system) schemaOf(v projectionVersion) string {
	return fmt.Sprintf("%s_%s_v%d", s.Prefix, v.Projection, v.Version)
}

// connect returns a connection that is closed at the end of the test.
func (s *system) connect(t *testing.T) *pgx.Conn {
	conn, err := s.SQL(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// copyDatabase stands for a backup of PostgreSQL. Nothing may be connected to the database.
func (s *system) copyDatabase(t *testing.T) {
	harness.Exec(t, s.Servers.Postgres, fmt.Sprintf(`CREATE DATABASE %[1]s_copy TEMPLATE %[1]s`, s.Prefix))
}

func (s *system) replaceDatabaseByCopy(t *testing.T) {
	harness.Exec(t, s.Servers.Postgres, fmt.Sprintf(`DROP DATABASE %s WITH (FORCE)`, s.Prefix))
	harness.Exec(t, s.Servers.Postgres, fmt.Sprintf(`CREATE DATABASE %[1]s TEMPLATE %[1]s_copy`, s.Prefix))
}
