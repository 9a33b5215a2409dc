//go:build integration || full

package contract_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// migrate verifies the topics as the start of each role does, and then exits.
func TestTwoSystemsCannotShareALog(t *testing.T) {
	s := newSystem(t)
	s.process.Terminate(t)
	base := slices.Clip(s.Settings)
	useKeys := func(keys ...string) { s.Settings = append(base, "CQRSFLOW_PRINCIPAL_KEYS="+strings.Join(keys, ",")) }
	first := secret.GenerateText("a")
	second := secret.GenerateText("b")
	other := secret.GenerateText("a")

	useKeys(first)
	s.start()
	useKeys(other)
	assert.Contains(t, s.run(t, "migrate").Stderr, "belongs to a system with other keys")

	s.process.Terminate(t)
	refused := s.run(t, "migrate")
	require.NotZero(t, refused.Code, "the first system need not be running")
	assert.Contains(t, s.run(t, "doctor").String(), "belongs to a system with other keys")

	// A rotation, and the replacement of a leaked key.
	useKeys(second, first)
	s.must(t, "migrate")
	useKeys(second)
	s.must(t, "migrate")
	useKeys(secret.GenerateText(regexp.MustCompile(`after-\w+`).FindString(refused.Stderr)))
	s.start()
}

// Both systems have no keys and no name, so only their databases differ.
func TestASecondDatabaseIsRefusedWhileTheFirstIsInUse(t *testing.T) {
	s := newSystem(t)
	first := s.Postgres
	s.Postgres = harness.Database(t, s.serverURL, s.Prefix+"twin")
	assert.Contains(t, s.run(t, "migrate").Stderr, "belongs to a running system with another database")
	assert.NotContains(t, s.must(t, "consumer", "list"), "paused")

	// The first database is lost, but its process keeps running, as in a rolling update to the new one.
	harness.Exec(t, s.serverURL, "DROP DATABASE "+s.Prefix+" WITH (FORCE)")
	s.must(t, "migrate")
	require.True(t, s.process.Running())

	s.process.Terminate(t)
	harness.Exec(t, s.serverURL, "CREATE DATABASE "+s.Prefix) // for the cleanup
	s.start()
	s.requirePausedByLoss("PostgreSQL was lost")

	s.Postgres = first
	assert.Contains(t, s.run(t, "migrate").Stderr, "another database", "the new database has taken over")
}

func TestASystemWithAnotherNameIsRefusedWhileTheFirstIsStopped(t *testing.T) {
	t.Parallel()
	s := newStoppedSystem(t)
	base := slices.Clip(s.Settings)
	useName := func(name string) { s.Settings = append(base, "CQRSFLOW_SYSTEM="+name) }

	useName("prod.shop")
	s.must(t, "migrate")
	useName("staging.shop")
	assert.Contains(t, s.run(t, "migrate").Stderr, "belongs to the system prod.shop")
	useName("prod.shop")
	s.must(t, "migrate")
}
