//go:build integration || full

package keybackup_test

import (
	"bufio"
	"encoding/base64"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/producer"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// history is a backup with two increments. The first has a booking of Quirinal with Xanthippe. The second has a booking
// of Zenobia with Quirinal, and the erasure of Quirinal.
type history struct {
	live *system
	dir  string
	// keyFile is the current key file, and olderKeyFile is a copy from after the first increment.
	keyFile, olderKeyFile string
}

// newHistory leaves the system running. Its table "earlier" contains the keys from before the erasure.
func newHistory(t *testing.T) history {
	t.Helper()
	h := history{live: newSystem(t, "hotel")}
	h.dir, h.keyFile = newPaths(t)
	h.live.run("topology", "apply")
	h.live.start()

	h.live.book("b-1", "Quirinal", "Xanthippe", producer.WithMetadata(event.Metadata{"request": "r-1"}))
	h.live.run("backup", h.dir, "--key-file", h.keyFile)
	h.olderKeyFile = copyOf(t, h.keyFile)

	h.live.book("b-2", "Zenobia", "Quirinal")
	h.live.exec(`CREATE TABLE earlier AS TABLE KEYS`)
	h.live.erase(t.Context(), "quirinal")
	h.live.run("backup", h.dir, "--key-file", h.keyFile)
	return h
}

// afterErasure are the keys of a history.
var afterErasure = []string{
	"booking/b-1 quirinal erased", "booking/b-1 xanthippe live",
	"booking/b-2 quirinal erased", "booking/b-2 zenobia live",
}

func bodiesOf(events []event.Envelope) (bodies []string) {
	for _, e := range events {
		bodies = append(bodies, base64.StdEncoding.EncodeToString(e.Data))
	}

	return bodies
}

// awaitBooking returns the row of a booking in a running system, once it has a version.
func (s *system) awaitBooking(id event.StreamID, version event.Version) (booking *hotelv1.Booking) {
	s.t.Helper()
	poll.Until(s.t, "the booking is in the list", func() bool {
		row, err := cqrsflow.Read(s.app, hotel.Bookings).State(s.t.Context(), id)
		booking = row.State
		return err == nil && row.Version == version
	})
	return booking
}

func TestErasureReachesAllIncrements(t *testing.T) {
	t.Parallel()
	h := newHistory(t)
	events := h.live.events()
	others := []string{"Xanthippe", "Zenobia"}

	t.Run("the backup has the bytes of the log, and no digests", func(t *testing.T) {
		text := linesOf(t, h.dir)
		for _, body := range bodiesOf(events) {
			assert.Contains(t, text, body)
		}

		assert.Empty(t, h.live.readable(events, nil))
		assert.NotContains(t, text, `"digest"`)
	})

	t.Run("no key of the table or the key file opens the erased data", func(t *testing.T) {
		assert.Equal(t, others, h.live.readable(events, slices.Concat(h.live.rows(), rowsOf(t, h.keyFile))))
		assertOnlyFile(t, h.keyFile)
	})

	t.Run("a key file from before the erasure opens it", func(t *testing.T) {
		assert.Contains(t, h.live.readable(events, rowsOf(t, h.olderKeyFile)), "Quirinal")
	})

	t.Run("a restore with another prefix and a new wrapping key", func(t *testing.T) {
		s := newSystem(t, "hotel")
		s.prefix = "copy"
		s.wrappingKeys = wrappingKey("b", 2) + "," + s.wrappingKeys
		assert.NotContains(t, s.run("restore", h.dir, "--key-file", h.keyFile), "Encrypted")
		assert.Equal(t, bodiesOf(events), bodiesOf(s.events()))
		assert.Contains(t, s.run("restore", h.dir), "restored before")

		s.wrappingKeys = wrappingKey("b", 2)
		s.start()
		booking := s.awaitBooking("b-1", 2)
		assert.Nil(t, booking.Contact)
		assert.Equal(t, "Xanthippe", booking.Companions[0].Name)
	})

	t.Run("an older increment with the current key file", func(t *testing.T) {
		s := newSystem(t, "hotel")
		s.run("restore", h.dir, "--key-file", h.keyFile, "--increment", "1")
		assert.Equal(t, others, s.readable(events, s.rows()))

		s.start()
		assert.Nil(t, s.awaitBooking("b-1", 1).Contact)

		// The restored log lacks the stream of Zenobia, but the later increment still has its ciphertext.
		s.erase(t.Context(), "zenobia")
		assert.Equal(t, []string{"Xanthippe"}, s.readable(events, s.rows()))
	})

	t.Run("an older key file", func(t *testing.T) {
		s := newSystem(t, "hotel")
		s.assertFails(t, "lack 2 of the keys that the events need", "restore", h.dir, "--key-file", h.olderKeyFile)
		s.assertNothingWritten(t)

		output := s.run("restore", h.dir, "--key-file", h.olderKeyFile, "--accept-lost-keys")
		assert.Contains(t, output, "2 keys of personal data were missing")
		assert.Equal(t, []string{"Xanthippe"}, s.readable(events, s.rows()))
		assert.Contains(t, states(s.rows()), "booking/b-2 zenobia lost")

		s.run("personal-data", "import-keys", h.keyFile, "--other-system")
		s.run("personal-data", "import-keys", h.olderKeyFile, "--other-system")
		assert.Equal(t, afterErasure, states(s.rows()), "live wins over lost, and erased wins over live")
	})

	t.Run("an import into the running system", func(t *testing.T) {
		h.live.exec(`DELETE FROM KEYS`)
		output := h.live.run("personal-data", "import-keys", h.olderKeyFile)
		assert.Contains(t, output, "Read 2 keys, of which 2 were new or changed. Recorded erasures destroyed 1 keys")
		assert.Equal(t, afterErasure[:2], states(h.live.rows()))

		h.live.exec(`DELETE FROM KEYS; INSERT INTO KEYS SELECT * FROM earlier WHERE stream = 'b-1'`)
		h.live.run("personal-data", "import-keys", h.keyFile)
		assert.Equal(t, afterErasure, states(h.live.rows()))
		assert.Equal(t, others, h.live.readable(events, h.live.rows()))
		h.live.run("backup", h.dir, "--key-file", h.keyFile)
	})
}

func TestBackupsKeepTheFindingsOfErasures(t *testing.T) {
	t.Parallel()
	live := newSystem(t, "hotel")
	dir, keyFile := newPaths(t)
	live.run("topology", "apply")
	live.start()
	live.book("b-1", "Quirinal", "Xanthippe", producer.WithMetadata(event.Metadata{"by": "Dr Quirinal"}))
	live.exec(`CREATE TABLE earlier AS TABLE KEYS`)
	live.erase(t.Context(), "quirinal")
	live.erase(t.Context(), "xanthippe")
	live.run("backup", dir, "--key-file", keyFile)

	// Neither a restored database nor the table of the previous release makes the key file forget them.
	live.stop()
	live.exec(`DELETE FROM KEYS; INSERT INTO KEYS TABLE earlier; ALTER TABLE KEYS DROP COLUMN readable_in`)
	live.run("backup", dir, "--key-file", keyFile)

	s := newSystem(t, "hotel")
	s.run("restore", dir, "--key-file", keyFile)
	s.start()
	receipt := s.erase(t.Context(), "quirinal")
	assert.Equal(t, personaldata.StatusStillReadable, receipt.Status)
	assert.Equal(t, []string{"metadata"}, receipt.ReadableIn)

	receipt = s.erase(t.Context(), "xanthippe")
	assert.Equal(t, personaldata.StatusComplete, receipt.Status)
	assert.NotContains(t, receipt.String(), "unsearched-fields")
}

// The backup follows the erasure closely, and contains it.
func TestACleanRestoreWarnsOfNothing(t *testing.T) {
	t.Parallel()
	h := newHistory(t)
	output := newSystem(t, "hotel").run("restore", h.dir, "--key-file", h.keyFile)
	require.Contains(t, output, "Restored and compared")
	for _, alarm := range []string{"Warning", "may lack", "unfinished"} {
		assert.NotContains(t, output, alarm)
	}
}

func TestRestoreChecksKeysBeforeItWrites(t *testing.T) {
	t.Parallel()
	dir, keyFile := newPaths(t)
	source := newFilledSystem(t)
	source.run("backup", dir, "--key-file", keyFile)
	damaged := copyOf(t, keyFile)
	require.NoError(t, os.WriteFile(damaged, append(contentOf(t, keyFile), "more"...), 0o600))

	s := newSystem(t, "hotel")
	for name, c := range map[string]struct{ wrappingKeys, keyFile, want string }{
		"no wrapping key":      {"", keyFile, "personal_data.keys"},
		"another wrapping key": {wrappingKey("b", 1), keyFile, `needs the wrapping key "a"`},
		"a wrong wrapping key": {wrappingKey("a", 2), keyFile, "is not the wrapping key of that ID"},
		"a damaged key file":   {source.wrappingKeys, damaged, "damaged"},
		"a misspelled path":    {source.wrappingKeys, keyFile + "s", "open the key file"},
	} {
		t.Run(name, func(t *testing.T) {
			s.wrappingKeys = c.wrappingKeys
			s.assertFails(t, c.want, "restore", dir, "--key-file", c.keyFile, "--accept-lost-keys")
			s.assertNothingWritten(t)
		})
	}

	s.wrappingKeys = source.wrappingKeys
	t.Run("no key file", func(t *testing.T) {
		s.assertFails(t, "there is no key file, and PostgreSQL lacks 2 of the keys", "restore", dir)
		s.assertNothingWritten(t)
	})

	t.Run("a release without the part", func(t *testing.T) {
		earlier := s.forBackup()
		earlier.Program.Feature("personaldata").Vault.KeyBackup = nil
		restorer := backup.NewRestorer(earlier, backup.Options{Path: dir})
		defer restorer.Close()
		assert.ErrorContains(t, restorer.Check(t.Context()), "use a release with personaldata.Part()")
	})

	t.Run("no key file is needed if only Kafka was lost", func(t *testing.T) {
		s.program = "tenants"
		s.databaseURL = source.databaseURL
		s.run("restore", dir, "--tenant", "acme")
		assert.Equal(t, []string{"acme/guest/q q live", "acme/guest/z z live"}, states(s.rows()))
	})
}

func TestRestoreWithTenants(t *testing.T) {
	t.Parallel()
	dir, keyFile := newPaths(t)
	source := newSystem(t, "tenants")
	inTenant := func(tenant, line string) string { return `{"tenant": "` + tenant + `", ` + line[1:] }
	source.run("restore", writeLines(t,
		inTenant("acme", line("guest/q", 1, &hotelv1.Registered{}, `{"name": "Quirinal"}`)),
		inTenant("gone", line("guest/q", 1, &hotelv1.Registered{}, `{"name": "Zenobia"}`))))
	source.run("backup", dir, "--key-file", keyFile)

	t.Run("the keys of a tenant that is left out are not imported", func(t *testing.T) {
		s := newSystem(t, "tenants")
		s.run("restore", dir, "--key-file", keyFile, "--without-tenant", "gone")
		assert.Equal(t, []string{"acme/guest/q q live"}, states(s.rows()))
	})

	t.Run("an erasure finds the streams that have got a tenant", func(t *testing.T) {
		dir, keyFile := newPaths(t)
		source := newFilledSystem(t)
		source.exec(`INSERT INTO KEYS (id, version, recorded_time, tenant, aggregate, stream, subject)
			VALUES (gen_random_uuid(), 2, '2020-01-02', '', 'guest', 'q', 'q')`) // a key without an event
		source.run("backup", dir, "--key-file", keyFile)

		s := newSystem(t, "tenants")
		s.run("restore", dir, "--key-file", keyFile, "--tenant", "acme")
		s.start()
		s.erase(principal.WithTenant(t.Context(), "acme"), "q")
		assert.Equal(t, []string{"acme/guest/q q erased", "acme/guest/q q erased", "acme/guest/z z live"},
			states(s.rows()))
	})
}

// A command without events has only its outcome to be recognized by.
func TestRepeatsAreRecognizedWithoutDigests(t *testing.T) {
	t.Parallel()
	dir, keyFile := newPaths(t)
	note := func(s *system) wire.Outcome {
		client, err := cqrsflow.Client(s.app, members)
		require.NoError(t, err)
		result, err := client.Do(t.Context(), "m", &hotelv1.Note{Text: "Quirinal"}, producer.WithID("n-1"))
		require.NoError(t, err)
		return wire.OutcomeOf(result.Outcome)
	}
	source := newSystem(t, "members")
	source.run("topology", "apply")
	source.start()
	note(source)
	source.run("backup", dir, "--key-file", keyFile)
	assert.Contains(t, linesOf(t, dir), "cqrsflow.v1.Outcome")
	assert.NotContains(t, linesOf(t, dir), `"digest"`)

	s := newSystem(t, "members")
	s.run("restore", dir, "--key-file", keyFile)
	s.start()
	repeated := note(s)
	assert.True(t, repeated.Replayed)
	assert.True(t, repeated.Uncompared)
	assert.Contains(t, repeated.Message, "no longer be compared")
}

func TestRepeatsWithEventsAreRecognizedWithoutDigests(t *testing.T) {
	t.Parallel()
	dir, keyFile := newPaths(t)
	source := newSystem(t, "hotel")
	source.run("topology", "apply")
	source.start()
	source.book("b-1", "Quirinal", "Xanthippe", producer.WithID("c-1"))
	source.run("backup", dir, "--key-file", keyFile)

	s := newSystem(t, "hotel")
	s.run("restore", dir, "--key-file", keyFile)
	s.start()
	s.book("b-1", "Quirinal", "Xanthippe", producer.WithID("c-1"))
	assert.Len(t, s.events(), 1)
}

func TestRestoreUnderDev(t *testing.T) {
	testmode.RequireServers(t)
	t.Parallel()
	data := t.TempDir()
	dir, keyFile := newPaths(t)
	devArgs := []string{
		"dev", "--data", data, "--http", "127.0.0.1:0", "--ops", "127.0.0.1:0", "--kafka", "127.0.0.1:0",
		"--partitions", "1",
	}
	// restore runs dev until it has restored its source, and returns its output until then.
	restore := func(flags ...string) (output string) {
		cmd := command(t, "hotel", nil, slices.Concat(devArgs, flags)...)
		pipe, err := cmd.StdoutPipe()
		require.NoError(t, err)
		cmd.Stderr = cmd.Stdout
		require.NoError(t, cmd.Start())
		for lines := bufio.NewScanner(pipe); lines.Scan(); {
			output += lines.Text() + "\n"
			if strings.HasPrefix(lines.Text(), "Restored and compared") {
				require.NoError(t, cmd.Process.Signal(os.Interrupt))
			}
		}

		_ = cmd.Wait() // the output shows the result
		return output
	}

	lines := writeLines(t, line("guest/q", 1, &hotelv1.Registered{}, `{"name": "Quirinal"}`),
		line("guest/z", 1, &hotelv1.Registered{}, `{"name": "Zenobia"}`),
		line("guest/z", 2, &cqrsflowv1.Forgotten{}, `{"allSubjects": true}`))
	require.Contains(t, restore("--restore", lines), "Encrypted the personal fields of 2 events")
	output, err := command(t, "hotel", nil, "backup", dir, "--key-file", keyFile, "--data", data).CombinedOutput()
	require.NoError(t, err, "%s", output)

	wrappingKeyFile := filepath.Join(data, "identity", "personal-data-keys")
	flags := []string{"--reset", "--restore", dir, "--key-file", keyFile}
	require.Contains(t, restore(flags...), "identity/personal-data-keys, where --reset deletes it")
	flags = append(flags, "--personal-data-keys-file", copyOf(t, wrappingKeyFile))
	require.Contains(t, restore(flags...), "Restored and compared 3 events")
}

var update = flag.Bool("update", false, "add the sample to testdata if it is missing; a sample must never change")

// Every later version must restore the sample.
func TestSampleOfFormat2(t *testing.T) {
	t.Parallel()
	const dir, keyFile = "testdata/format-2/backup", "testdata/format-2/hotel.keys"
	if _, err := os.Stat(dir); *update && err != nil {
		h := newHistory(t)
		require.NoError(t, os.Remove(filepath.Join(h.dir, "backup.lock")))
		require.NoError(t, os.Remove(filepath.Join(h.dir, ".gitignore")))
		require.NoError(t, os.CopyFS(dir, os.DirFS(h.dir)))
		require.NoError(t, os.WriteFile(keyFile, contentOf(t, h.keyFile), 0o600))
	}

	s := newSystem(t, "hotel")
	s.run("restore", dir, "--key-file", keyFile)
	assert.Equal(t, afterErasure, states(s.rows()))
	first := s.events()[0]
	assert.Equal(t, event.Metadata{"request": "r-1"}, first.Metadata)
	assert.True(t, personal.IsEncrypted(first.Data), "the first event is encrypted")
	assert.Empty(t, s.readable(s.events(), nil))

	s.start()
	assert.Equal(t, "Xanthippe", s.awaitBooking("b-1", 2).Companions[0].Name)
	booking := s.awaitBooking("b-2", 2)
	assert.Equal(t, "Zenobia", booking.Contact.GetName())
	assert.Empty(t, booking.Companions[0].Name)
	assert.EqualValues(t, 100, booking.PriceCents)
}
