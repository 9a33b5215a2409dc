//go:build integration || full

package cli

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr/srfake"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/variants/compare"
)

// hotelDev is a dev with personal data, and with a consumer of each kind for the name in a booking.
type hotelDev struct {
	*running
	program *program.Program
	// greeted contains the names that the subscriber has received, by stream.
	greeted sync.Map
}

func newHotelDev(t *testing.T) *hotelDev {
	t.Helper()
	t.Parallel()
	testmode.RequireServers(t)
	d := &hotelDev{running: &running{t: t, dir: filepath.Join(t.TempDir(), "data")}}
	d.buildProgram(hotel.Bookings)
	return d
}

// upgradeBookings stops dev, and changes the version of the bookings' state. The next start cannot use the local store,
// the snapshots or the list, and needs the keys of all events.
func (d *hotelDev) upgradeBookings() {
	d.shutDown()
	d.buildProgram(hotel.Bookings.With(decider.Version(2)))
}

func (d *hotelDev) buildProgram(bookings *decider.Aggregate[*hotelv1.Booking]) {
	// The transaction loads another guest, whose data may have been erased.
	guests := hotel.Guests.With(
		decider.Variant("v2", decider.Handle(
			func(_ decider.CommandInfo, _ *hotelv1.Guest, cmd *hotelv1.Note) (decider.Events, error) {
				return decider.Events{&hotelv1.Noted{Text: cmd.Text}}, nil
			})),
		decider.Transaction(func(tx *decider.Tx, cmd *hotelv1.Companion) error {
			other, _ := hotel.Guests.Read(tx, event.StreamID(cmd.GuestId))
			_, err := hotel.Guests.Do(tx, tx.Stream, &hotelv1.Note{Text: "with " + other.Name})
			return err
		}))
	register := reactor.Handle(func(_ *event.Recorded, e *hotelv1.Booked) (event.StreamID, *hotelv1.Register) {
		return event.StreamID(e.GuestId), &hotelv1.Register{Name: e.GetContact().GetName()}
	})
	greet := subscriber.On(func(_ context.Context, recorded *event.Recorded, e *hotelv1.Booked) error {
		if e.PriceCents < 0 {
			return consumers.DeadLetter(event.ErrInvalid)
		}

		d.greeted.Store(string(recorded.Stream), e.GetContact().GetName())
		return nil
	})
	publish := outbound.On(func(_ *event.Recorded, e *hotelv1.Booked) (string, *hotelv1.Contact) {
		return e.GuestId, &hotelv1.Contact{Name: e.GetContact().GetName()}
	})

	var err error
	d.program, err = program.New(
		cqrsflow.Aggregate(guests, cqrsflow.List()),
		cqrsflow.Aggregate(bookings, cqrsflow.List()),
		reactor.Part(reactor.Spec{Name: "register", BeginAt: consumers.Start, On: []reactor.Handler{register}}),
		subscriber.Part(subscriber.Spec{Name: "greet", BeginAt: consumers.Start, On: []subscriber.Handler{greet}}),
		outbound.Part(outbound.Spec{
			Name: "arrivals", Topic: "public.arrivals", BeginAt: consumers.Start, On: []outbound.Handler{publish},
		}),
		personaldata.Part(), compare.Part(), embedded.Part())
	require.NoError(d.t, err)
	alterCiphertexts(d.program)
}

// alteredStream is the ID of the streams whose ciphertexts reach the log with a flipped bit.
const alteredStream = "eve"

type alteringCipher struct{ program.Vault }

func (c alteringCipher) Encrypt(e *event.Envelope, marks *personal.Marks) ([]byte, []personal.Key, error) {
	body, keys, err := c.Vault.Encrypt(e, marks)
	if e.Stream == alteredStream && personal.IsEncrypted(body) {
		encrypted, _ := protowire.ConsumeBytes(body[len(personal.EncryptedPrefix):])
		encrypted[len(encrypted)-1] ^= 1 // the field ends with a ciphertext
	}

	return body, keys, err
}

// alterCiphertexts wraps the vault of a program with personaldata.Part in an alteringCipher.
func alterCiphertexts(prog *program.Program) {
	feature := prog.Feature("personaldata")
	open := feature.Open
	feature.Open = func(ctx context.Context, prog *program.Program, env *process.Env) (program.Extension, error) {
		extension, err := open(ctx, prog, env)
		extension.Vault = alteringCipher{extension.Vault}
		return extension, err
	}
}

// start starts dev, and waits until it has printed its addresses.
func (d *hotelDev) start(args ...string) {
	d.launch(args...)
	d.await("Ctrl-C stops")
}

func (d *hotelDev) launch(args ...string) {
	ctx, cancel := context.WithCancel(context.Background())
	r := &running{t: d.t, dir: d.dir, stdout: newOutput(), stderr: newOutput(), ended: make(chan int, 1), stop: cancel}
	d.running = r
	go func() {
		r.ended <- commandLine.Run(ctx, &cmdline.Env{
			Program: d.program, Args: devArgs(r.dir, append(args, "--partitions", "1")...),
			Stdin: strings.NewReader(""), Stdout: r.stdout, Stderr: r.stderr,
		})
	}()
	d.t.Cleanup(func() { cancel(); r.wait() })
}

func (d *hotelDev) shutDown() {
	d.stop()
	d.wait()
}

// run runs a subcommand, whose arguments contain no spaces, and returns its exit code and all its output.
func (d *hotelDev) run(line string, environ ...string) (int, string) {
	var out bytes.Buffer
	code := commandLine.Run(d.t.Context(), &cmdline.Env{
		Program: d.program, Args: append(strings.Fields(line), "--data", d.dir), Environ: environ,
		Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out,
	})
	return code, out.String()
}

// expect runs a subcommand, and checks its exit code and a part of its output.
func (d *hotelDev) expect(t *testing.T, wantCode int, line, want string, environ ...string) string {
	t.Helper()
	code, out := d.run(line, environ...)
	if code != wantCode || !strings.Contains(out, want) {
		t.Fatalf("%s: got the exit code %d, want %d and %q in:\n%s", line, code, wantCode, want, out)
	}

	return out
}

// awaitDeadJob returns the ID of a consumer's dead job of a stream.
func (d *hotelDev) awaitDeadJob(t *testing.T, consumer, stream string) string {
	t.Helper()
	var page jobs.Page
	poll.Within(t, time.Minute, consumer+" has a dead job", func() bool {
		_, out := d.run("jobs list --json --state dead --consumer " + consumer + " --stream " + stream)
		return json.Unmarshal([]byte(out), &page) == nil && page.Total > 0
	})
	return string(page.Items[0].ID)
}

// sql runs statements in the schema of the keys.
func (d *hotelDev) sql(t *testing.T, statements string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), d.file().Postgres)
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	pgtest.Exec(t, conn, "SET search_path = cqrsflow_personal_data; "+statements)
}

// request returns the status and the body of a GET request.
func (d *hotelDev) request(t *testing.T, path string) (int, string) {
	t.Helper()
	response := d.send(http.MethodGet, path, "", d.file().Token)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response.StatusCode, string(body)
}

func (d *hotelDev) awaitResponse(t *testing.T, path, want string) {
	t.Helper()
	poll.Within(t, time.Minute, path+" contains "+want, func() bool {
		_, body := d.request(t, path)
		return strings.Contains(body, want)
	})
}

func (d *hotelDev) awaitOutput(t *testing.T, line, want string) {
	t.Helper()
	poll.Within(t, time.Minute, line+" prints "+want, func() bool {
		_, out := d.run(line)
		return strings.Contains(out, want)
	})
}

// book returns the subcommand that creates a booking, whose guest has the same ID and the name "Name-ID".
func book(id string) string {
	return fmt.Sprintf(`publish booking/%s book {"guestId":%[1]q,"contact":{"name":"Name-%[1]s"}}`, id)
}

// awaitConsumers waits until all consumers have the name of a booking.
func (d *hotelDev) awaitConsumers(t *testing.T, id string) {
	t.Helper()
	name := "Name-" + id
	d.awaitResponse(t, "/v1/bookings", name)
	d.awaitResponse(t, "/v1/bookings/"+id+"/events", name)
	d.awaitResponse(t, "/v1/guests/"+id+"/events", name)
	d.awaitResponse(t, "/v1/guests", name)
	d.awaitOutput(t, "outbound read arrivals", name)
	poll.Within(t, time.Minute, "the subscriber has "+name, func() bool {
		got, _ := d.greeted.Load(id)
		return got == name
	})
}

// requireNoConsumerHas checks that no consumer has applied a booking, with or without its name.
func (d *hotelDev) requireNoConsumerHas(t *testing.T, id string) {
	t.Helper()
	for _, path := range []string{"/v1/bookings", "/v1/guests"} {
		status, list := d.request(t, path)
		require.Equal(t, http.StatusOK, status, list)
		require.NotContains(t, list, `"`+id+`"`, path)
	}

	require.NotContains(t, d.expect(t, 0, "outbound read arrivals", "Name-ada"), id)
	_, greeted := d.greeted.Load(id)
	require.False(t, greeted, "the subscriber has the booking")
}

// withheldKeys makes PostgreSQL move the new keys of bookings to another table, before any reader can see them.
const withheldKeys = `
	CREATE TABLE withheld (LIKE keys);
	CREATE FUNCTION withhold() RETURNS trigger LANGUAGE plpgsql AS $$
	BEGIN INSERT INTO cqrsflow_personal_data.withheld VALUES (NEW.*); RETURN NULL; END $$;
	CREATE TRIGGER withhold BEFORE INSERT ON keys FOR EACH ROW
	WHEN (NEW.aggregate = 'booking' AND NEW.wrapped IS NOT NULL) EXECUTE FUNCTION withhold()`

func TestSubcommandsReadPersonalData(t *testing.T) {
	d := newHotelDev(t)
	registry := srfake.New()
	t.Cleanup(registry.Close)
	d.start("--schema-registry-url", registry.URL(), "--schema-registry-id", "body")
	awaiting := book("ada") + " --id first --await hotel.v1.Registered --json"
	d.expect(t, 0, awaiting, "hotel.v1.Registered")
	d.awaitConsumers(t, "ada")

	t.Run("publish finds the events of a repeated command", func(t *testing.T) {
		out := d.expect(t, 0, awaiting, `"replayed": true`)
		_, awaited, _ := strings.Cut(out, `"awaited"`)
		require.Contains(t, awaited, "Name-ada")
	})

	t.Run("jobs show", func(t *testing.T) {
		d.expect(t, 0, `publish booking/bad book {"guestId":"bea","contact":{"name":"Name-bea"},"priceCents":-1}`, "")
		d.expect(t, 0, "jobs show "+d.awaitDeadJob(t, "greet", "booking/bad"), "Name-bea")
		d.awaitResponse(t, "/v1/guests", "Name-bea")
	})

	t.Run("smoke, the documents and previews", func(t *testing.T) {
		d.expect(t, 0, "smoke", "decide a command of bookings")
		d.awaitResponse(t, "/asyncapi.json", "addressed like the others of its stream")
		d.awaitResponse(t, "/v1/guests/ada/preview", `"accepted":true`)
	})

	d.expect(t, 0, `publish guest/bea companion {"guestId":"ada"}`, "")
	d.expect(t, 0, `publish guest/ada note {"text":"quiet"}`, "")
	t.Run("compare", func(t *testing.T) {
		out := d.expect(t, 0, "compare guest --json", `"deterministic": true`)
		require.Contains(t, out, `"commands": 4`)
		require.Contains(t, out, "omit the bodies")
	})

	d.expect(t, 0, `publish guest/ada forget-personal-data {}`, "")
	d.sql(t, `UPDATE keys SET wrapped = NULL, wrapping_key = NULL, erased_at = now()
		WHERE aggregate = 'guest' AND stream = 'ada'`)
	d.awaitResponse(t, "/v1/guests/ada", `"version":3`)
	d.awaitResponse(t, "/v1/guests/ada/events", "Forgotten")
	for _, mode := range []string{"", "--diverge"} {
		t.Run("compare after an erasure "+mode, func(t *testing.T) {
			out := d.expect(t, 0, "compare guest --json "+mode, `"deterministic": true`)
			require.Contains(t, out, `"commands": 1`)
			require.Contains(t, out, `"erased": 4`)
		})
	}

	t.Run("verify after an erasure", func(t *testing.T) {
		d.expect(t, 0, "verify guest/ada", "0 differences")
		d.expect(t, 0, "verify booking/ada", "0 differences")
		d.expect(t, 0, "verify guests bookings", "bookings")
	})

	t.Run("an altered event is an error", func(t *testing.T) {
		d.sql(t, `UPDATE cqrsflow_history_v1.events SET data = set_byte(data, 40, get_byte(data, 40) # 1)
			WHERE aggregate = 'booking' AND stream = 'ada'`)
		status, body := d.request(t, "/v1/bookings/ada/state?version=1")
		require.Equal(t, http.StatusInternalServerError, status, body)
		require.Contains(t, body, "cannot read event 1")
		out := d.expect(t, 1, "verify booking/ada", "the body differs")
		require.NotContains(t, out, "Name-ada")
	})
}

func TestPersonalDataWaitsForItsKeys(t *testing.T) {
	d := newHotelDev(t)
	d.start()
	d.expect(t, 0, book("ada"), "")
	d.awaitConsumers(t, "ada")

	requireUnavailable := func(t *testing.T, id, reason string) {
		t.Helper()
		for _, path := range []string{"/v1/bookings/" + id + "/events", "/v1/bookings/" + id + "/state?version=1"} {
			d.awaitResponse(t, path, reason)
			status, body := d.request(t, path)
			require.Equal(t, http.StatusServiceUnavailable, status)
			require.NotContains(t, body, "key")
		}

		status, body := d.request(t, "/v1/personal-data/export?subject="+id)
		require.Equal(t, http.StatusServiceUnavailable, status, body)
	}

	t.Run("PostgreSQL fails", func(t *testing.T) {
		d.sql(t, `ALTER TABLE keys RENAME TO away`)
		d.expect(t, 0, book("bea")+" --wait 0", "")
		requireUnavailable(t, "ada", "A table or a column is missing")
		d.expect(t, 1, "compare guest", "read the keys of personal data")
		d.awaitOutput(t, "ready", "their keys cannot be stored")
		poll.Within(t, time.Minute, "a transaction is aborted", func() bool {
			return strings.Contains(d.stderr.String(), "was aborted")
		})

		d.sql(t, `ALTER TABLE away RENAME TO keys`)
		d.awaitConsumers(t, "bea")
		d.expect(t, 0, "verify booking/bea", "1 events")
	})

	t.Run("a key is missing, and then has the wrong wrapping key", func(t *testing.T) {
		d.sql(t, withheldKeys)
		d.expect(t, 0, book("cid"), "")
		requireUnavailable(t, "cid", "data that the request needs")
		d.expect(t, 1, "verify booking/cid", "missing-keys.md")
		d.requireNoConsumerHas(t, "cid")

		// The key is withheld a second time if the process has tried to recover it from its copy in Kafka.
		d.sql(t, `DROP TRIGGER withhold ON keys; UPDATE withheld SET wrapping_key = 'other';
			INSERT INTO wrapping_keys (id, fingerprint) VALUES ('other', 'x');
			INSERT INTO keys SELECT * FROM withheld ON CONFLICT DO NOTHING`)
		requireUnavailable(t, "cid", "data that the request needs")
		d.expect(t, 1, "personal-data status", `lacks the key "other"`)
		d.requireNoConsumerHas(t, "cid")

		d.sql(t, `UPDATE keys SET wrapping_key = 'dev' WHERE wrapping_key = 'other'`)
		d.awaitConsumers(t, "cid")
		_, letters := d.run("jobs list --state dead,blocked")
		require.NotContains(t, letters, "cid")
	})

	require.NotContains(t, d.stderr.String(), "Name-", "the log of the process")
}

func TestAlteredCiphertextIsAnError(t *testing.T) {
	d := newHotelDev(t)
	d.start()
	d.expect(t, 0, book(alteredStream), "")
	d.expect(t, 0, book("ada"), "")
	d.awaitConsumers(t, "ada")

	t.Run("consumers dead-letter the stream", func(t *testing.T) {
		d.requireNoConsumerHas(t, alteredStream)
		for _, consumer := range []string{"bookings", "register", "greet", "arrivals"} {
			d.expect(t, 0, "jobs show "+d.awaitDeadJob(t, consumer, "booking/eve"), "has been altered")
		}
	})

	t.Run("queries fail", func(t *testing.T) {
		for _, path := range []string{"/v1/bookings/eve/state?version=1", "/v1/personal-data/export?subject=eve"} {
			status, body := d.request(t, path)
			require.Equal(t, http.StatusInternalServerError, status, "%s: %s", path, body)
		}

		_, events := d.request(t, "/v1/bookings/eve/events")
		require.Contains(t, events, "cannot read the event")
		require.NotContains(t, events, "guestId")
	})

	t.Run("a restored store rejects the commands of the stream", func(t *testing.T) {
		d.upgradeBookings()
		d.start()
		d.expect(t, 0, book("ada"), "")
		d.expect(t, 1, book(alteredStream), "stream_undecodable")
	})
}

func TestLostKeys(t *testing.T) {
	d := newHotelDev(t)
	d.start()
	for _, id := range []string{"ada", "bea"} {
		d.expect(t, 0, book(id), "")
		d.awaitConsumers(t, id)
	}

	d.expect(t, 0, "personal-data declare-lost", "need 4 keys, and none is missing")
	file := d.file()
	environ := []string{
		"CQRSFLOW_KAFKA_BROKERS=" + file.Kafka, "CQRSFLOW_POSTGRES_URL=" + file.Postgres,
		"CQRSFLOW_PRINCIPAL_KEYS=" + file.PrincipalKeys, "CQRSFLOW_PARTITIONS=1", "CQRSFLOW_REPLICATION=1",
		"CQRSFLOW_PERSONAL_DATA_KEYS=" + file.Secrets["personal_data.keys"],
	}
	_, out := d.run("doctor --roles command", environ...)
	require.Contains(t, out, "keys of personal data: ok")
	d.expect(t, 1, "doctor --roles command", "the role command needs postgres.url", environ[0])

	backups := t.TempDir()
	keyFile := filepath.Join(backups, "hotel.keys")
	d.expect(t, 0, "backup "+filepath.Join(backups, "events")+" --key-file "+keyFile, "")

	d.sql(t, `DELETE FROM keys`)
	d.expect(t, 1, "personal-data declare-lost --confirm 4", "probably the wrong database")
	d.expect(t, 1, "personal-data declare-lost --confirm 4 --prefix other", "does not exist")

	d.expect(t, 0, "personal-data import-keys "+keyFile, "of which 4 were new")
	d.awaitResponse(t, "/v1/bookings/bea/events", "Name-bea")

	d.sql(t, `DELETE FROM keys WHERE (aggregate, stream) = ('booking', 'bea')`)
	d.expect(t, 1, "doctor --roles command", "lacks 1 of the 4 keys", environ...)
	d.expect(t, 1, "personal-data declare-lost", "booking/bea")
	d.expect(t, 1, "personal-data declare-lost --confirm 2", "nothing was changed")

	d.upgradeBookings()
	d.launch()
	poll.Within(t, time.Minute, "the restore waits", func() bool {
		return strings.Contains(d.stderr.String(), "cannot restore a partition")
	})
	d.awaitOutput(t, "ready", "missing-keys.md")

	d.expect(t, 0, "personal-data declare-lost --confirm 1", "Recorded 1 keys as lost")
	d.expect(t, 0, book("cid")+" --wait 1m", "")
	d.expect(t, 0, "personal-data status", "0 erased, 1 lost")
	status, body := d.request(t, "/v1/bookings/bea/events")
	require.Equal(t, http.StatusOK, status)
	require.NotContains(t, body, "Name-bea")
	d.awaitResponse(t, "/v1/bookings/ada/events", "Name-ada")

	// A key that turns up later is live again.
	d.expect(t, 0, "personal-data import-keys "+keyFile, "of which 1 were new")
	d.awaitResponse(t, "/v1/bookings/bea/events", "Name-bea")
}

func TestRotationOfTheWrappingKey(t *testing.T) {
	d := newHotelDev(t)
	d.start()
	d.expect(t, 0, book("ada"), "")
	d.awaitConsumers(t, "ada")
	oldKey := d.file().Secrets["personal_data.keys"]
	newKey := "next:" + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{7}, 32))
	configure := func(keys string) {
		path := filepath.Join(d.dir, datadir.Secrets, "personal-data-keys")
		require.NoError(t, os.WriteFile(path, []byte(keys+"\n"), 0o600))
	}

	d.shutDown()
	configure(newKey)
	d.expect(t, 1, "personal-data status", "NOT configured") // starts the servers of the stopped dev

	configure(strings.Replace(newKey, "next:", "dev:", 1))
	d.launch()
	require.NotZero(t, d.wait(), "the exit code with a wrong wrapping key")
	require.Contains(t, d.stderr.String(), "is not the key that this system has used")

	configure(newKey + "," + oldKey)
	d.start()
	d.expect(t, 0, "personal-data rotate", "Wrapped 2 data keys with the key next")
	d.expect(t, 0, "personal-data rotate", "Wrapped 0 data keys")

	d.shutDown()
	configure(newKey)
	d.start()
	d.awaitResponse(t, "/v1/bookings/ada/events", "Name-ada")
}
