//go:build integration || full

package keybackup_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// clearLines are events with personal fields in JSON and in protobuf. Quirinal is erased later in the stream.
func clearLines(t *testing.T) string {
	registered, err := proto.Marshal(&hotelv1.Registered{Name: "Zenobia"})
	require.NoError(t, err)
	return writeLines(t,
		line("booking/b", 1, &hotelv1.Booked{}, `{"guestId": "q", "contact": {"name": "Quirinal"}, "priceCents": 7, `+
			`"companions": [{"guestId": "x", "name": "Xanthippe"}]}`),
		line("booking/b", 2, &cqrsflowv1.Forgotten{}, `{"subject": "q"}`),
		binaryLine("guest/z", 1, &hotelv1.Registered{}, registered),
		line("guest/n", 1, &hotelv1.Registered{}, `{"country": "NO"}`))
}

func assertMigrated(t *testing.T, s *system, output string) {
	t.Helper()
	assert.Contains(t, output, "Encrypted the personal fields of 2 events. They are still clear text in")
	assert.Empty(t, s.readable(s.events(), nil))
	assert.Equal(t, []string{"Xanthippe", "Zenobia"}, s.readable(s.events(), s.rows()))
	assert.Equal(t, []string{"booking/b q erased", "booking/b x live", "guest/z z live"}, states(s.rows()))
}

func TestMigrationOfAnotherStore(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "hotel")
	assertMigrated(t, s, s.run("restore", clearLines(t)))

	s.start()
	assert.Equal(t, "Xanthippe", s.awaitBooking("b", 2).Companions[0].Name)
	s.erase(t.Context(), "x")
	assert.Equal(t, []string{"Zenobia"}, s.readable(s.events(), s.rows()))
}

func TestMigrationOfABackupFromBeforeTheMarks(t *testing.T) {
	t.Parallel()
	source := newSystem(t, "hotel")
	earlier := source.forBackup()
	earlier.Program.Feature("personaldata").Vault.KeyBackup = nil
	restorer := backup.NewRestorer(earlier, backup.Options{Path: clearLines(t)})
	defer restorer.Close()
	_, err := restorer.Run(asOperator(t.Context()))
	require.NoError(t, err)
	require.Equal(t, people, source.readable(source.events(), nil))

	dir, keyFile := newPaths(t)
	source.run("backup", dir, "--key-file", keyFile)
	s := newSystem(t, "hotel")
	assertMigrated(t, s, s.run("restore", dir, "--key-file", keyFile))
}

func TestMigrationOfPartlyEncryptedEvents(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "hotel")
	database := pg.Database{URL: s.databaseURL}
	require.NoError(t, keystore.Migrate(t.Context(), database, s.names()))
	wrappingKeys, err := secret.ParseKeys(s.wrappingKeys)
	require.NoError(t, err)
	store, err := keystore.Open(keystore.Config{Database: database, Names: s.names(), WrappingKeys: wrappingKeys})
	require.NoError(t, err)
	defer store.Close()

	// registered returns a line in which the email address is encrypted, and the name is not.
	registered := func(stream event.StreamID, name, email string) string {
		message := &hotelv1.Registered{Name: name, Email: email}
		data, err := proto.Marshal(message)
		require.NoError(t, err)
		emailField := message.ProtoReflect().Descriptor().Fields().ByName("email")
		body, keys, err := store.Encrypt(&event.Envelope{Aggregate: "guest", Stream: stream, Version: 1, Data: data},
			&personal.Marks{Fields: []personal.Mark{{Field: emailField}}})
		require.NoError(t, err)
		require.NoError(t, store.StoreKeys(t.Context(), keys))
		return binaryLine("guest/"+string(stream), 1, message, body)
	}
	lines := writeLines(t,
		registered("kept", "Xanthippe", "Zenobia"),
		registered("erased", "Quirinal", "Quirinal"),
		registered("forgotten", "Quirinal", "Quirinal"),
		line("guest/forgotten", 2, &cqrsflowv1.Forgotten{}, `{"allSubjects": true}`))
	s.exec(`UPDATE KEYS SET wrapped = NULL, wrapping_key = NULL, erased_at = now() WHERE subject = 'erased'`)

	assert.Contains(t, s.run("restore", lines), "Encrypted the personal fields of 3 events")
	assert.Empty(t, s.readable(s.events(), nil))
	assert.Equal(t, []string{"Xanthippe", "Zenobia"}, s.readable(s.events(), s.rows()))
	assert.Equal(t, []string{
		"guest/erased erased erased", "guest/erased erased erased",
		"guest/forgotten forgotten erased", "guest/forgotten forgotten erased",
		"guest/kept kept live", "guest/kept kept live",
	}, states(s.rows()))
}

func TestMigrationWarnsAboutOldTypesWithoutMarks(t *testing.T) {
	t.Parallel()
	output := newSystem(t, "members").run("restore", writeLines(t,
		line("member/q", 1, &hotelv1.Register{}, `{"name": "Quirinal"}`),
		line("member/n", 1, &hotelv1.Register{}, `{"country": "NO"}`)))
	assert.Contains(t, output,
		"in 1 events of the old type hotel.v1.Register, the value of the personal field hotel.v1.Registered.name")
	assert.NotContains(t, output, "Quirinal")
}

func TestMigrationRejectsAnInvalidSubjectBeforeItWrites(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "hotel")
	body := fmt.Sprintf(`{"guestId": %q, "contact": {"name": "Quirinal"}}`, strings.Repeat("q", 300))
	s.assertFails(t, "encrypt version 1 of booking/b", "restore",
		writeLines(t, line("booking/b", 1, &hotelv1.Booked{}, body)))
	s.assertNothingWritten(t)
}

func TestErrorsOfAMigrationQuoteNoValues(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "hotel")
	path := writeLines(t,
		line("booking/b", 1, &hotelv1.Booked{}, `{"guestId": "q", "contact": "Quirinal"}`),
		line("guest/z", 1, &hotelv1.Registered{}, `{}`)+`, "name": "Zenobia"}`)
	output, err := command(t, s.program, s.environ(), "restore", path).CombinedOutput()
	assert.Error(t, err)
	assert.Contains(t, string(output), "line 1: the data of hotel.v1.Booked")
	assert.Contains(t, string(output), "line 2: it has more than one JSON object")
	for _, name := range people {
		assert.NotContains(t, string(output), name)
	}
}

func TestInterruptedMigrationResumes(t *testing.T) {
	t.Parallel()
	// Large events make the restore use two Kafka transactions.
	const count = 40
	large := fmt.Sprintf(`{"name": "Quirinal", "country": %q}`, strings.Repeat("n", 800<<10))
	var lines []string
	for n := range count {
		lines = append(lines, line("guest/q", n+1, &hotelv1.Registered{}, large))
	}

	lines = append(lines, line("guest/q", count+1, &cqrsflowv1.Forgotten{}, `{"allSubjects": true}`),
		line("guest/q", count+2, &hotelv1.Registered{}, `{"name": "Zenobia"}`))
	path := writeLines(t, lines...)

	s := newSystem(t, "hotel")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	interrupted := s.forBackup()
	interrupted.Progress = func(step string, _, _ int64) {
		if step == "writing" {
			interrupt()
		}
	}
	restorer := backup.NewRestorer(interrupted, backup.Options{Path: path})
	defer restorer.Close()
	_, err := restorer.Run(asOperator(ctx))
	require.ErrorIs(t, err, context.Canceled)
	written := s.events()
	require.Less(t, len(written), count)
	assert.Len(t, s.rows(), len(written), "each committed event has its key")

	assert.Contains(t, s.run("restore", path), "Encrypted the personal fields of 41 events")
	assert.Equal(t, []string{"Zenobia"}, s.readable(s.events(), s.rows()))
}
