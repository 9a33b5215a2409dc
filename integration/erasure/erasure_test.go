//go:build full

// Package erasure_test audits erasures on real servers. It plants names, erases them, and searches for them wherever
// the system keeps data. It then tries all surviving keys on their ciphertexts. The audit is repeated after each fault.
//
// The test reads all data through the servers' own APIs and the formats in docs/format, not with the program's code.
package erasure_test

import (
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
)

func TestMain(m *testing.M) {
	harness.Program = "github.com/cqrsflow/cqrsflow/integration/erasure/program"
	containers.Main(m)
	harness.Clean()
}

// The names are single words in lower case, so a search index stores them unchanged.
var (
	// first and second are erased. second has many streams, and the process is killed during that erasure.
	first  = guest{tenant: "acme", id: "g-1", name: "quirinalia"}
	second = guest{tenant: "acme", id: "g-2", name: "zebulonius"}
	// returning is the first guest, who comes again after the erasure.
	returning = guest{tenant: "acme", id: "g-1", name: "philomenia"}
	// companion is in the same events as the erased guests, and namesake has the first guest's ID in another tenant.
	companion = guest{tenant: "acme", id: "g-3", name: "bartholomaea"}
	namesake  = guest{tenant: "globex", id: "g-1", name: "wilhelminia"}
)

// scenario is the state that the steps of the test share.
type scenario struct {
	*system
	// erasures are the erasures so far, and intact are the guests whose data must be complete.
	erasures []erasure
	intact   []guest
	// centsAtFirstBackup is the price of all bookings in the first increment of the backup.
	centsAtFirstBackup int64
}

func TestErasure(t *testing.T) {
	s := &scenario{system: newSystem(t), intact: []guest{companion, namesake}}
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"before the erasure", s.plantNames},
		{"after the erasure", s.eraseFirstGuest},
		{"after PostgreSQL was put back", s.putBackPostgres},
		{"after the guest has returned", s.addLaterData},
		{"after kill -9 during an erasure", s.killDuringErasure},
		{"after PostgreSQL was put back and newer keys were imported", s.putBackPostgresAndImportKeys},
		{"after the local stores were lost", s.loseLocalStores},
		{"after a rebuild", s.rebuildProjections},
		{"after the restore of an older increment", s.restoreFirstIncrement},
	} {
		if !t.Run(step.name, step.run) {
			return // each step builds on the earlier ones
		}
	}
}

// plantNames creates the data, with an aborted transaction, retired projection versions, a backup and a copy of the
// database. It then shows that the audit would find the names.
func (s *scenario) plantNames(t *testing.T) {
	s.start(t)
	for _, g := range []guest{first, second, companion, namesake} {
		s.addGuest(t, g)
	}

	stopBooking := s.keepBooking(t, first)
	s.killInTransaction(t, first)
	stopBooking()

	s.cli(t, "projection", "rebuild", "--all")
	s.backUp(t)
	s.centsAtFirstBackup = s.bookedCents.Load()

	s.stop(t) // also writes the local stores to their files
	s.copyDatabase(t)
	s.start(t)
	s.awaitReadModels(t)

	s.checkFindable(t, first)
	s.checkFindable(t, second)
}

func (s *scenario) eraseFirstGuest(t *testing.T) {
	awaitGone := s.watchLiveQueries(t, first)
	erased := s.erase(t, first)
	s.erasures = append(s.erasures, erased)

	t.Run("the search indexes lose the name before the receipt is issued", func(t *testing.T) {
		assert.NoError(t, s.checkGone(t, elasticsearch))
	})
	t.Run("the key file has the keys until the next backup, as the receipt says", func(t *testing.T) {
		assert.True(t, erased.admits(place{name: "key-file"}))
		assert.NotEmpty(t, decryptAll(ciphertextsOf(t, s.events(t), first), s.keysInFile(t)))
	})

	s.audit(t)
	t.Run("open live queries lose the name", awaitGone)
}

// putBackPostgres returns PostgreSQL to a time before the erasure.
func (s *scenario) putBackPostgres(t *testing.T) {
	s.stop(t)
	s.replaceDatabaseByCopy(t)
	require.NotEmpty(t, decryptAll(ciphertextsOf(t, s.events(t), first), s.keysInTable(t)), "the keys must be back")

	s.start(t)
	s.awaitReadModels(t)
	s.destroyRestoredKeys(t, first)
	s.audit(t)
}

// destroyRestoredKeys checks that the restored keys of a guest have been erased without an operator. They are recent,
// so they are retained for consumers until the erasure is repeated.
func (s *scenario) destroyRestoredKeys(t *testing.T, g guest) {
	liveKeys := s.keysInTableWhere(t, "erased_at IS NULL")
	require.NotEmpty(t, liveKeys)
	require.Empty(t, decryptAll(ciphertextsOf(t, s.events(t), g), liveKeys))

	s.erase(t, g)
}

func (s *scenario) addLaterData(t *testing.T) {
	t.Run("the erased unique value is free, and the others are not", func(t *testing.T) {
		// The address of the erased guest would be a new copy of the name, so the newcomer is erased, too.
		newcomer := guest{tenant: first.tenant, id: "g-4", name: first.name}
		taken := s.Do(t, http.MethodPost, newcomer.path()+"/register", companion.registration(),
			"Cqrs-Tenant: "+newcomer.tenant)
		assert.NotEqual(t, http.StatusOK, taken.Status)
		assert.Contains(t, string(taken.Body), "email", "the rejection must name the unique field")

		s.register(t, newcomer)
		s.erase(t, newcomer)
	})

	s.addGuest(t, returning)
	s.bookedCents.Add(-priceCents) // the booking has replaced the erased one, in the same stream
	s.intact = append(s.intact, returning)
	s.awaitReadModels(t)
	s.audit(t)
}

func (s *scenario) killDuringErasure(t *testing.T) {
	const manyStreams = 600
	stopBooking := s.keepBooking(t, second)
	harness.AwaitMore(t, "the guest has many bookings", manyStreams*priceCents, s.bookedCents.Load)

	interrupted := harness.Start(t, "erase", s.Settings, second.eraseCommand()...)
	s.killWhen(t, "the erasure has begun", func() bool { return s.countForgotten(t, second) > 0 })
	forgotten := s.countForgotten(t, second)
	t.Logf("killed after %d of more than %d streams", forgotten, manyStreams)
	require.Less(t, forgotten, manyStreams, "the process was killed too late")
	require.NotZero(t, interrupted.Exit(t), "the interrupted erasure must fail")

	s.start(t)
	stopBooking()
	s.erasures = append(s.erasures, s.erase(t, second))
	s.audit(t)
}

// putBackPostgresAndImportKeys goes back to before both erasures, and to before the keys of the later data existed.
func (s *scenario) putBackPostgresAndImportKeys(t *testing.T) {
	s.stop(t)
	s.replaceDatabaseByCopy(t)
	s.cli(t, "personal-data", "import-keys", s.keyFile)
	s.start(t)
	s.awaitReadModels(t)
	s.audit(t)
}

func (s *scenario) loseLocalStores(t *testing.T) {
	s.kill(t)
	require.NoError(t, os.RemoveAll(s.process.Dir))
	s.start(t)
	s.checkStatesInProcessor(t)
	s.audit(t)
}

// rebuildProjections also drops the retired versions, after which no table and no index may have the names.
func (s *scenario) rebuildProjections(t *testing.T) {
	s.cli(t, "projection", "rebuild", "--all")
	for _, version := range s.projectionVersions(t) {
		if version.isRetired() {
			s.cli(t, "projection", "drop", version.Projection, "--version", fmt.Sprint(version.Version))
		}
	}

	s.awaitDeletionOfUnusedIndexes(t)
	for i := range s.erasures {
		s.erasures[i].expire("projection-version")
	}

	s.audit(t)
}

// restoreFirstIncrement restores a log that has the guests' events, but not their erasures. The new system has never
// had the names, so it may not have them anywhere.
func (s *scenario) restoreFirstIncrement(t *testing.T) {
	s.stop(t)
	restored := &scenario{
		system:   s.newEmptySystem(t),
		erasures: []erasure{{guest: first}, {guest: second}},
		intact:   []guest{companion, namesake},
	}
	restored.cli(t, "restore", s.backupDir, "--increment", "1", "--key-file", s.keyFile)
	restored.bookedCents.Store(s.centsAtFirstBackup)
	restored.ResumeAfterLoss(t)
	restored.start(t)
	restored.checkStatesInProcessor(t)
	restored.awaitReadModels(t)
	restored.audit(t)
}
