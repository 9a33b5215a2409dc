//go:build integration || full

package topics_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// awaitOutput repeats a subcommand until it prints a text. Runs of spaces count as one.
func awaitOutput(t *testing.T, target harness.Target, text string, args ...string) {
	t.Helper()
	poll.Eventually(t, harness.Timeout, strings.Join(args, " ")+" prints "+text, func() error {
		result := target.CLI(t, args...)
		if !strings.Contains(strings.Join(strings.Fields(result.Stdout+result.Stderr), " "), text) {
			return errors.New(result.String())
		}

		return nil
	})
}

// A user who has installed nothing else writes records, and handles their dead letters. The policies are enforced.
func TestSubcommandsOnDev(t *testing.T) {
	t.Parallel()
	dev := harness.NewDev(t)
	awaitOutput(t, harness.Target{Settings: []string{"CQRSFLOW_DATA=" + dev.Dir}}, "no dev is running",
		"inbound", "produce", "credits", "{}")

	target := dev.Start(t)
	target.Must(t, "inbound", "produce", "credits", "--key", "ada", "--header", "from=a,b", "garbage\x1b")
	target.Must(t, "inbound", "produce", "credits", "--key", "ada", `{"id": "c-1", "amount": 5}`)
	awaitOutput(t, target, "purse_unknown: it is not open", "jobs", "list", "--consumer", "credits")
	garbage := target.Jobs().Await(t, 1, "--state", "dead")[0]
	assert.Equal(t, "ada", garbage.Key)
	id := string(garbage.ID)
	awaitOutput(t, target, "header \"from\": `a,b` value \"garbage\\x1b\"", "jobs", "show", id)
	awaitOutput(t, target, "is not the ID of a job", "jobs", "drop", "purse/ada", "--reason", "it is garbage")

	target.Must(t, "inbound", "produce", "openings", "--key", "ada", "{}")
	awaitOutput(t, target, "credits inbound running 0 0 0 1", "consumer", "list")
	assert.Equal(t, 1, target.Jobs().Apply(t, "retry", "--consumer", "credits"))
	awaitOutput(t, target, "failures 2", "jobs", "show", id)
	assert.Equal(t, 1, target.Jobs().Apply(t, "drop", "--consumer", "credits"))
	awaitOutput(t, target, "no jobs", "jobs", "list", "--state", "dead")

	awaitOutput(t, target, `no consumer "credit"`, "jobs", "list", "--consumer", "credit")
	awaitOutput(t, target, "no jobs", "jobs", "list", "--state", "dead", "--consumer", "credits")
	awaitOutput(t, target, "only a removed consumer", "consumer", "forget", "credits")

	awaitOutput(t, target, "Nothing has been changed", "consumer", "seek", "credits", "--to", "start")
	awaitOutput(t, target, "credits is not paused", "consumer", "seek", "credits", "--to", "start", "--yes")
	target.Must(t, "consumer", "pause", "credits")
	target.Must(t, "consumer", "seek", "credits", "--to", "start", "--yes")
	target.Must(t, "consumer", "resume", "credits")
	awaitOutput(t, target, "credits inbound running 0 0 0 0", "consumer", "list")
	events := string(target.Do(t, "GET", "/v1/purses/ada/events", "").Body)
	if strings.Count(events, "Credited") != 1 || !strings.Contains(events, "service:inbound.credits") {
		t.Errorf("got %s, want one credit from the service inbound.credits", events)
	}

	target.Must(t, "inbound", "produce", "credits", "--key", "ada", `{"id": "c-1", "amount": 6}`)
	awaitOutput(t, target, `a different command was accepted for the ID "c-1"`, "jobs", "list")

	dev.Stop(t)
}

func TestLostProgressOnDev(t *testing.T) {
	t.Parallel()
	dev := harness.NewDev(t)
	target := dev.Start(t)
	target.Must(t, "inbound", "produce", "credits", "--key", "ada", "garbage")
	awaitOutput(t, target, "credits inbound running 0 0 0 1", "consumer", "list")
	dev.Stop(t) // The consumer group now has the last progress.

	target = dev.Start(t)
	dropSchema(t, target, "inbound")
	harness.Exec(t, target.Postgres, "DELETE FROM "+target.Prefix+"_meta.job_queue")

	const lost = "0 waiting records and 1 dead letters before these offsets are lost"
	servers := harness.Target{Settings: []string{
		"CQRSFLOW_KAFKA_BROKERS=" + target.Brokers,
		"CQRSFLOW_POSTGRES_URL=" + target.Postgres,
	}}
	awaitOutput(t, servers, lost, "doctor", "--roles", "api")
	awaitOutput(t, target, lost, "consumer", "list", "credits")
	target.Must(t, "consumer", "pause", "credits")
	awaitOutput(t, target, lost, "consumer", "seek", "credits", "--to", "committed", "--yes")
	target.Must(t, "consumer", "resume", "credits")
	awaitOutput(t, target, "credits inbound running 0 0 0 0", "consumer", "list")
	dev.Stop(t)
}

// Erasures and the reports about consumers read the tables of the consumers, whether or not any consumer runs.
func TestTablesAreLostWhileAllConsumersArePaused(t *testing.T) {
	t.Parallel()
	dev := harness.NewDev(t)
	target := dev.Start(t)
	_, rows, _ := strings.Cut(target.Must(t, "consumer", "list").Stdout, "\n")
	for row := range strings.Lines(rows) {
		columns := strings.Fields(row)
		name, kind := columns[0], columns[1]
		target.Must(t, "consumer", "pause", name)
		awaitOutput(t, target, name+" "+kind+" paused", "consumer", "list")
	}

	for _, suffix := range []string{"inbound", "meta"} {
		dropSchema(t, target, suffix)
		awaitOutput(t, target, "no jobs", "jobs", "list", "--state", "dead")
		awaitOutput(t, target, "credits inbound paused", "consumer", "list")
	}

	dev.Stop(t)
}

// dropSchema deletes the system's schema whose name has the suffix.
func dropSchema(t *testing.T, target harness.Target, suffix string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), target.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())

	pgtest.Exec(t, conn, "DROP SCHEMA "+target.Prefix+"_"+suffix+" CASCADE")
}

func TestMissingTopicStopsNothingElse(t *testing.T) {
	testmode.RequireFull(t)
	team := newOtherTeam(t)
	team.create("openings", "published")
	s := team.newSystem()
	s.Must(t, "topology", "apply")
	missing := "the topic " + team.prefix + "credits does not exist"
	awaitOutput(t, s.Target, "credits: configuration: "+missing, "doctor", "--roles", "api")

	s.serve(strings.Join(harness.AllRoles, ","))
	team.open("ada")
	s.awaitRead("openings", 0)
	s.await("credits", missing, func(status operator.ConsumerStatus) bool {
		return strings.Contains(status.Problem, missing)
	})

	team.create("credits")
	team.write("credits", creditRecord("ada", 1))
	s.awaitRead("credits", 0)
	if got := s.recordedCredits()["ada"]; len(got) != 1 {
		t.Errorf("got the credits %v, want one", got)
	}
}
