//go:build integration || full

package backup

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestATenantIsRemovedFromSharedStreams(t *testing.T) {
	t.Parallel()
	var lines []string
	for i, attributes := range []string{
		`"principal": "user:gone/ada", "causationid": "gone-1", "correlationid": "gone-2", "variant": "x=b@gone/ada"`,
		`"principal": "service:react", "origin": "gone/student/ada/3", "causationid": "gone-3", "traceparent": "gone-4"`,
		`"principal": "service:react", "origin": "ticket/t/1", "correlationid": "gone-2", "metadata": {"a": "gone"}`,
		`"principal": "user:acme/ada", "causationid": "kept", "correlationid": "kept"`,
	} {
		lines = append(lines,
			fmt.Sprintf(`{"subject": "ticket/t", "streamversion": %d, "type": "school.v1.NumberDrawn", `+
				`"time": "2020-01-01T00:00:00Z", "data": {}, %s}`, i+1, attributes))
	}

	l := newFixture(t, 1, []cqrsflow.Part{cqrsflow.Tenants(), tickets(decider.Shared())})

	restored := l.restore(Options{Path: writeLines(t, lines...), WithoutTenants: []string{"gone"}})
	require.Equal(t, Exclusions{Anonymized: 3}, restored.Exclusions)

	events := l.events()
	require.Len(t, events, 4)
	text, err := json.Marshal(events)
	require.NoError(t, err)
	require.NotContains(t, string(text), "gone")
	require.Equal(t, "x=b", events[0].Variant)
	require.Equal(t, "ticket/t/1", events[2].Origin)
	require.Equal(t, "user:acme/ada", events[3].Principal)
	require.Equal(t, "kept", events[3].CausationID)

	l.startProcessor(t.TempDir())
	require.EqualValues(t, 5, l.send("", "ticket/t", &schoolv1.DrawNumber{}).Version)
}

func TestRemainsOfATenant(t *testing.T) {
	t.Parallel()
	shared := func(e event.Envelope) *command {
		e.Aggregate, e.Stream = "ticket", "t"
		return &command{events: []event.Envelope{e}, digest: []byte{1}}
	}

	t.Run("its commands without events are dropped", func(t *testing.T) {
		x := newExcluder(Options{WithoutTenants: []string{"gone"}})
		require.False(t, x.apply(shared(event.Envelope{Type: record.OutcomeType, Principal: "user:gone/ada"})))
	})

	t.Run("reactions to its events are dropped if they have no events", func(t *testing.T) {
		outcome := wire.Outcome{Aggregate: "ticket", Stream: "t", Origin: "gone/student/ada/3"}
		l := eventlessCommand(&outcome).line(0, "cqrsflow")
		read := &command{events: []event.Envelope{l.envelope()}}
		require.False(t, newExcluder(Options{WithoutTenants: []string{"gone"}}).apply(read))
	})

	t.Run("reactions to its events in an excluded aggregate type are anonymized", func(t *testing.T) {
		x := newExcluder(Options{WithoutTenants: []string{"gone"}, WithoutAggregates: []string{"vote"}})
		vote := event.Envelope{Aggregate: "vote", Stream: "v", Version: 1, Principal: "user:gone/ada"}
		require.False(t, x.apply(&command{events: []event.Envelope{vote}}))

		reaction := shared(event.Envelope{Principal: "service:react", Origin: "vote/v/1", CorrelationID: "secret"})
		require.True(t, x.apply(reaction))
		require.Empty(t, reaction.events[0].CorrelationID)
		require.Equal(t, Exclusions{LeftOut: 1, Anonymized: 1}, x.Exclusions)
	})

	t.Run("the digests of its commands are dropped", func(t *testing.T) {
		c := shared(event.Envelope{Principal: "user:gone/ada"})
		require.True(t, newExcluder(Options{WithoutTenants: []string{"gone"}}).apply(c))
		require.Nil(t, c.digest)
	})

	t.Run("its name in the data is reported", func(t *testing.T) {
		x := newExcluder(Options{WithoutTenants: []string{"gone"}})
		x.apply(shared(event.Envelope{Data: []byte("\x0a\x08gone/ada")}))
		require.Equal(t, Exclusions{Mentions: 1, MentionedIn: []string{"ticket/t"}}, x.Exclusions)
	})
}

// An enrolment is sent to a student, and changes the student, a course, a counter and an invoice, in this order.
func TestAggregatesAreRemovedFromTransactions(t *testing.T) {
	t.Parallel()
	l := newFixture(t, 1, school.Parts())
	restored := l.restore(Options{Path: "testdata/format-2", WithoutAggregates: []string{"student", "invoice"}})
	require.EqualValues(t, 12, restored.LeftOut)

	for _, e := range l.events() {
		require.Contains(t, []string{"course", "counter"}, e.Aggregate)
		require.Equal(t, "course", e.Target().Aggregate)
		require.Equal(t, e.Type != "school.v1.SeatTaken", e.LastOfCommand, e.Type)
	}
}

// A tenant can be erased from the backup of a system that was itself restored.
func TestARestoreKeepsTheOriginsOfOutcomes(t *testing.T) {
	t.Parallel()
	const origin = "acme/course/go/1"
	f := newForgery(t)
	f.edit(1, 1, func(lines []string) []string {
		outcome, err := parseBackupLine([]byte(lines[0]))
		require.NoError(t, err)
		outcome.Origin = origin
		outcome.RecordedTime = time.Now() // within the deduplication window
		text, err := json.Marshal(outcome)
		require.NoError(t, err)
		return []string{string(text)}
	})
	f.seal()
	l := newFixture(t, 1, school.Parts())
	l.restore(Options{Path: f.dir})

	dir := t.TempDir()
	l.take(dir)
	manifests, err := readManifests(dir, 0)
	require.NoError(t, err)
	var origins []string
	require.NoError(t, merge(runsOf(manifests), byRecordedTime, func(c *command) error {
		origins = append(origins, c.events[0].Origin)
		return nil
	}))
	require.Contains(t, origins, origin)
}

func TestImportLeavesOutExcludedAggregatesAndTenants(t *testing.T) {
	t.Parallel()
	line := func(subject string, version int, members string) string {
		return fmt.Sprintf(`{"subject": %q, "streamversion": %d, "time": %q, %s}`, subject, version, noon, members)
	}
	const drawn = `"type": "school.v1.NumberDrawn", "data": {}`
	const transaction = `"transaction": "old.v1.Use;coupon/c"`
	path := writeLines(t,
		line("coupon/c", 1, `"type": "old.v1.Issued", "data": {"code": 1}`),
		line("coupon/c", 2, `"type": "old.v1.Used", "data": {}, "continued": true, `+transaction),
		line("ticket/t", 1, drawn+", "+transaction),
		line("ticket/t", 1, drawn+`, "tenant": "gone"`),
	)
	l := newFixture(t, 1, []cqrsflow.Part{tickets()})
	l.assertRestoreFails(Options{Path: path}, event.ErrInvalid, "add --without-aggregate coupon")

	restored := l.restore(Options{Path: path, WithoutAggregates: []string{"coupon"}, WithoutTenants: []string{"gone"}})
	require.EqualValues(t, 3, restored.LeftOut)
	require.Equal(t, map[string]int64{"school.v1.NumberDrawn": 1}, restored.Import.Events)
	require.Len(t, l.events(), 1)
}
