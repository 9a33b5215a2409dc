package keystore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

const guestName = "Quirinal"

// storeWith opens a store whose wrapping keys have the given IDs. A key's value is derived from its ID, in which a
// final "!" stands for another value under the same ID.
func storeWith(t *testing.T, url string, ids ...string) *Store {
	t.Helper()
	var entries []string
	for _, id := range ids {
		value := base64.StdEncoding.EncodeToString(bytes.Repeat([]byte(id), 32)[:32])
		entries = append(entries, strings.TrimSuffix(id, "!")+":"+value)
	}

	keys, err := secret.ParseKeys(strings.Join(entries, ","))
	require.NoError(t, err)
	store, err := Open(Config{
		Database: pg.Database{URL: url}, Names: pg.Names{Prefix: "hotel"}, WrappingKeys: keys,
	})
	require.NoError(t, err)
	t.Cleanup(store.Close)
	return store
}

// registeredGuests is a database with the keys of some events, under the wrapping key "old".
type registeredGuests struct {
	url    string
	old    *Store
	events []event.Envelope
	keys   []personal.Key
}

func registerGuests(t *testing.T, count int) *registeredGuests {
	t.Helper()
	t.Parallel()
	g := &registeredGuests{url: pgtest.URL(t)}
	require.NoError(t, Migrate(t.Context(), pg.Database{URL: g.url}, pg.Names{Prefix: "hotel"}))
	g.old = storeWith(t, g.url, "old")
	require.NoError(t, g.old.RegisterWrappingKeys(t.Context()))

	body := &hotelv1.Registered{Name: guestName}
	data, err := proto.Marshal(body)
	require.NoError(t, err)
	for i := range count {
		e := event.Envelope{Aggregate: "guest", Stream: event.StreamID(fmt.Sprint("g-", i)), Version: 1, Data: data}
		e.RecordedTime = time.Now()
		var keys []personal.Key
		e.Data, keys, err = g.old.Encrypt(&e, personal.MarksOf(body.ProtoReflect().Descriptor()))
		require.NoError(t, err)
		g.events = append(g.events, e)
		g.keys = append(g.keys, keys...)
	}

	require.NoError(t, g.old.StoreKeys(t.Context(), g.keys))
	return g
}

// rotator returns the store of a process that has started with the keys "new" and "old".
func (g *registeredGuests) rotator(t *testing.T) *Store {
	t.Helper()
	store := storeWith(t, g.url, "new", "old")
	require.NoError(t, store.RegisterWrappingKeys(t.Context()))
	return store
}

// exec runs a statement in which %s stands for the table of keys.
func (g *registeredGuests) exec(t *testing.T, sql string) {
	t.Helper()
	_, err := g.old.pool.Exec(t.Context(), fmt.Sprintf(sql, g.old.keys))
	require.NoError(t, err)
}

// readable returns the number of events in which the store finds the name.
func (g *registeredGuests) readable(t *testing.T, store *Store) (count int) {
	t.Helper()
	var events []*event.Envelope
	for _, e := range g.events {
		events = append(events, &e)
	}

	require.NoError(t, personal.Decrypt(t.Context(), store, events...))
	for _, e := range events {
		count += bytes.Count(e.Data, []byte(guestName))
	}

	return count
}

const eraseFirstGuest = `UPDATE %s SET wrapped = NULL, wrapping_key = NULL, erased_at = now() WHERE stream = 'g-0'`

func ignoreProgress(int64, int64) {}

func TestRotationContinuesAfterAnInterruption(t *testing.T) {
	const count = 2*keysPerRotationStep + 1
	g := registerGuests(t, count)
	store := g.rotator(t)

	ctx, interrupt := context.WithCancel(t.Context())
	_, err := store.Rotate(ctx, func(int64, int64) { interrupt() })
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, count, g.readable(t, store))
	require.ErrorContains(t, storeWith(t, g.url, "new").CheckWrappingKeys(t.Context()), `lacks the key "old"`)

	rotation, err := store.Rotate(t.Context(), ignoreProgress)
	require.NoError(t, err)
	require.Equal(t, Rotation{WrappingKey: "new", Rewrapped: count - keysPerRotationStep}, rotation)

	withoutOld := storeWith(t, g.url, "new")
	require.NoError(t, withoutOld.CheckWrappingKeys(t.Context()))
	require.Equal(t, count, g.readable(t, withoutOld))
}

func TestRotationKeepsErasures(t *testing.T) {
	t.Run("committed after the key was read", func(t *testing.T) {
		g := registerGuests(t, 2)
		store := g.rotator(t)
		read, err := store.readOutdated(t.Context(), encryption.KeyID{})
		require.NoError(t, err)
		g.exec(t, eraseFirstGuest)

		require.NoError(t, store.rewrap(t.Context(), read, &Rotation{}))
		require.Equal(t, 1, g.readable(t, store))
	})

	t.Run("in progress", func(t *testing.T) {
		g := registerGuests(t, 2)
		store := g.rotator(t)
		erasure, err := g.old.pool.Begin(t.Context())
		require.NoError(t, err)
		_, err = erasure.Exec(t.Context(), fmt.Sprintf(eraseFirstGuest, store.keys))
		require.NoError(t, err)

		rotation, rotationErr := store.Rotate(t.Context(), ignoreProgress)
		require.NoError(t, erasure.Commit(t.Context()))
		require.NoError(t, rotationErr)
		require.Equal(t, Rotation{WrappingKey: "new", Rewrapped: 1, Remaining: 1}, rotation)
		require.Equal(t, 1, g.readable(t, store))
	})
}

func TestRotationNeedsAKeyThatAProcessHas(t *testing.T) {
	g := registerGuests(t, 1)
	_, err := storeWith(t, g.url, "new", "old").Rotate(t.Context(), ignoreProgress)
	require.ErrorContains(t, err, `no process has started with the wrapping key "new"`)

	g.rotator(t)
	_, err = storeWith(t, g.url, "new!", "old").Rotate(t.Context(), ignoreProgress)
	require.ErrorContains(t, err, "is not the key that this system has used")
	require.Equal(t, 1, g.readable(t, g.old))
}

func TestRotationReportsDamagedKeys(t *testing.T) {
	g := registerGuests(t, 2)
	g.exec(t, `UPDATE %s SET wrapped = wrapped || 'x'::bytea WHERE stream = 'g-0'`)

	rotation, err := g.rotator(t).Rotate(t.Context(), ignoreProgress)
	require.NoError(t, err)
	damaged := []string{fmt.Sprintf("%x", g.keys[0].ID)}
	require.Equal(t, Rotation{WrappingKey: "new", Rewrapped: 1, Remaining: 1, Damaged: damaged}, rotation)
}

// countedReasons returns the reasons for which the store's metric has counted errors.
func countedReasons(t *testing.T, store *Store) (reasons []string) {
	t.Helper()
	registry := prometheus.NewRegistry()
	require.NoError(t, registry.Register(store.Health().Errors))
	families, err := registry.Gather()
	require.NoError(t, err)
	for _, series := range families[0].GetMetric() {
		if series.GetCounter().GetValue() > 0 {
			reasons = append(reasons, series.GetLabel()[0].GetValue())
		}
	}

	return reasons
}

func TestFaultsLeaveEventsEncrypted(t *testing.T) {
	const unreachable = "postgres://127.0.0.1:1/hotel"
	for name, tc := range map[string]struct{ sql, url, wrappingKey, message, reason string }{
		"PostgreSQL is away": {url: unreachable, wrappingKey: "old", message: "read the keys", reason: reasonPostgres},
		"a key is missing": {
			sql: `DELETE FROM %s`, wrappingKey: "old", message: "missing-keys.md", reason: reasonMissing,
		},
		"no such wrapping key":     {wrappingKey: "new", message: `needs the wrapping key "old"`, reason: reasonWrappingKey},
		"the wrapping key differs": {wrappingKey: "old!", message: "does not open it", reason: reasonWrappingKey},
	} {
		t.Run(name, func(t *testing.T) {
			g := registerGuests(t, 1)
			if tc.sql != "" {
				g.exec(t, tc.sql)
			}

			store := storeWith(t, cmp.Or(tc.url, g.url), tc.wrappingKey)
			e := g.events[0]
			err := personal.Decrypt(t.Context(), store, &e)
			require.ErrorIs(t, err, event.ErrUnavailable)
			require.ErrorContains(t, err, tc.message)
			require.Equal(t, g.events[0].Data, e.Data)
			require.Equal(t, []string{tc.reason}, countedReasons(t, store))
		})
	}
}

func TestDeclareLostChangesNoExistingKey(t *testing.T) {
	g := registerGuests(t, 3)
	var references []Reference
	for _, key := range g.keys {
		references = append(references, Reference{ID: key.ID, Stream: key.Subject, Subject: key.Subject})
	}

	g.exec(t, `DELETE FROM %s WHERE stream <> 'g-0'`)
	missing, err := g.old.FindMissing(t.Context(), references)
	require.NoError(t, err)
	require.Equal(t, references[1:], missing)

	require.NoError(t, g.old.StoreKeys(t.Context(), g.keys[1:2])) // as a restore would, after the scan
	declared, err := g.old.DeclareLost(t.Context(), missing)
	require.NoError(t, err)
	require.EqualValues(t, 1, declared)
	require.Equal(t, 2, g.readable(t, g.old))
}

func TestLostWrappingKey(t *testing.T) {
	g := registerGuests(t, 3)
	g.exec(t, eraseFirstGuest)
	_, _, err := g.old.FindWrappedBy(t.Context(), "old", 1)
	require.ErrorIs(t, err, event.ErrConfig, "a configured key is not lost")

	store := storeWith(t, g.url, "new")
	count, listed, err := store.FindWrappedBy(t.Context(), "old", 1)
	require.NoError(t, err)
	require.EqualValues(t, 2, count)
	require.Len(t, listed, 1)

	_, err = store.DeclareWrappingKeyLost(t.Context(), "old")
	require.NoError(t, err)
	require.NoError(t, store.RegisterWrappingKeys(t.Context()))
	status, err := store.Status(t.Context())
	require.NoError(t, err)
	current := []WrappingKeyStatus{{ID: "new", Configured: true, Current: true}}
	require.Equal(t, Status{Erased: 1, Lost: 2, WrappingKeys: current}, status)
}

func TestTheSecretOfAnEventEndsWithItsKey(t *testing.T) {
	g := registerGuests(t, 2)
	first, err := g.old.Secret(t.Context(), g.events[0].Data)
	require.NoError(t, err)
	again, err := g.rotator(t).Secret(t.Context(), g.events[0].Data)
	require.NoError(t, err)
	require.Equal(t, first.Reveal(), again.Reveal())

	other, err := g.old.Secret(t.Context(), g.events[1].Data)
	require.NoError(t, err)
	require.NotEqual(t, first.Reveal(), other.Reveal())

	g.exec(t, eraseFirstGuest)
	_, err = g.old.Secret(t.Context(), g.events[0].Data)
	require.ErrorIs(t, err, event.ErrUnavailable)
}

func TestAnOldErasedKeyServesOnlyTheSearch(t *testing.T) {
	g := registerGuests(t, 3)
	ctx := t.Context()
	opened := func(purpose personal.Purpose) (count int) {
		for _, e := range g.events {
			_, err := g.old.Decrypt(ctx, purpose, []*event.Envelope{&e})
			require.NoError(t, err)
			count += bytes.Count(e.Data, []byte(guestName))
		}

		return count
	}

	g.exec(t, `UPDATE %s SET recorded_time = now() - interval '30 days', `+SetErased(`now() - interval '9 days'`))
	require.NoError(t, g.old.DestroyExpired(ctx, time.Now()))
	require.Zero(t, opened(personal.ForState))
	require.Zero(t, opened(personal.ForEffects))
	require.Equal(t, 3, opened(personal.ForSearch))

	var batch pgx.Batch
	Findings{g.keys[0].ID: nil}.Queue(&batch, g.old.keys, `true`)
	require.NoError(t, g.old.pool.SendBatch(ctx, &batch).Close())
	g.exec(t, `UPDATE %s SET search_until = now() WHERE stream = 'g-1'`)
	require.NoError(t, g.old.DestroyExpired(ctx, time.Now()))
	require.Equal(t, 1, opened(personal.ForSearch), "one search has ended, and one has run out of time")

	g.exec(t, `DELETE FROM %s`)
	require.Zero(t, opened(personal.ForSearch), "the search does not wait for missing keys")
}
