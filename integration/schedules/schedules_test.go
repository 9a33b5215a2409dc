//go:build full

// Package schedules_test runs a schedule in several processes, on real servers.
package schedules_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestMain(m *testing.M) {
	harness.Program = "github.com/cqrsflow/cqrsflow/integration/schedules/program"
	containers.Main(m, containers.WithKafka(), containers.WithPostgres())
	harness.Clean()
}

const accountCount = 10

// periods are the times of the program's job from 22 March 2026 on. Its time does not occur on 29 March.
var periods = []string{
	"2026-03-22T01:30:00Z", "2026-03-23T01:30:00Z", "2026-03-24T01:30:00Z", "2026-03-25T01:30:00Z",
	"2026-03-26T01:30:00Z", "2026-03-27T01:30:00Z", "2026-03-28T01:30:00Z", "2026-03-29T01:00:00Z",
	"2026-03-30T00:30:00Z", "2026-03-31T00:30:00Z", "2026-04-01T00:30:00Z",
}

// bank is a system with three processes.
type bank struct {
	*harness.System
	t         *testing.T
	dir       string
	processes []*harness.Role
}

// setClock sets the clock to the noon after a number of periods.
func (b *bank) setClock(count int) {
	offset := time.Until(time.Date(2026, time.March, 21+count, 12, 0, 0, 0, time.UTC))
	next := filepath.Join(b.dir, "next")
	require.NoError(b.t, os.WriteFile(next, []byte(offset.String()), 0o600))
	require.NoError(b.t, os.Rename(next, filepath.Join(b.dir, "offset")))
}

func (b *bank) start() {
	b.processes = nil
	for range 3 {
		b.processes = append(b.processes, b.ServeAnother(b.t, "command,project,api"))
	}

	for _, p := range b.processes {
		p.AwaitReady(b.t)
	}
}

func (b *bank) kill() {
	for _, p := range b.processes {
		if p.Running() {
			require.NoError(b.t, p.Kill9())
		}
	}
}

// awaitBooked waits until each account has one booking for each of the first periods. It reads the log with kcat.
func (b *bank) awaitBooked(count int) {
	b.t.Helper()
	want := map[string][]string{}
	for i := range accountCount {
		want[fmt.Sprint("account/a", i)] = periods[:count]
	}

	poll.Eventually(b.t, harness.Timeout, fmt.Sprint(count, " periods are booked"), func() error {
		result := harness.RunProgram(b.t, "kcat", nil, "", "-C", "-e", "-q", "-b", b.Brokers,
			"-t", b.Topic("bank.events"), "-f", "%h\n")
		got := map[string][]string{}
		for line := range strings.Lines(result.Stdout) {
			headers := map[string]string{}
			for header := range strings.SplitSeq(strings.TrimSpace(line), ",") {
				name, value, _ := strings.Cut(header, "=")
				headers[name] = value
			}

			if headers["ce_type"] == "lending.v1.Booked" {
				effective, err := time.Parse(time.RFC3339, headers["ce_time"])
				require.NoError(b.t, err)
				got[headers["ce_subject"]] = append(got[headers["ce_subject"]], effective.Format(time.RFC3339))
			}
		}

		if difference := cmp.Diff(want, got); difference != "" {
			return fmt.Errorf("the bookings differ (-want +got):\n%s", difference)
		}

		return nil
	})
}

// holdJob begins the next period, and returns the process whose job has booked half of the accounts.
func (b *bank) holdJob(count int) *harness.Role {
	hold, held := filepath.Join(b.dir, "hold"), filepath.Join(b.dir, "held")
	require.NoError(b.t, os.WriteFile(hold, nil, 0o600))
	b.setClock(count)

	index := -1
	poll.Within(b.t, harness.Timeout, "the job is held", func() bool {
		pid, _ := os.ReadFile(held)
		isHeld := func(p *harness.Role) bool { return strconv.Itoa(p.PID()) == string(pid) }
		index = slices.IndexFunc(b.processes, isHeld)
		return index >= 0
	})
	require.NoError(b.t, os.Remove(hold))
	require.NoError(b.t, os.Remove(held))
	return b.processes[index]
}

func TestEachPeriodIsBookedOnce(t *testing.T) {
	containers.Require(t)
	harness.RequirePrograms(t, "kcat")
	servers := harness.Servers{
		Brokers:  strings.Join(containers.Kafka(t).Brokers, ","),
		Postgres: containers.Postgres(t).URL,
	}
	b := &bank{t: t, dir: t.TempDir()}
	setting := "SCHEDULE_TEST_DIR=" + b.dir
	b.setClock(0)
	b.System = harness.NewSystem(t, servers, setting)
	b.start()
	for i := range accountCount {
		poll.Within(t, harness.Timeout, "an account is open", func() bool {
			path, body := fmt.Sprintf("/v1/accounts/a%d/open", i), fmt.Sprintf(`{"iban": "DE-%d"}`, i)
			return b.Do(t, http.MethodPost, path, body, "Idempotency-Key: open").Status == http.StatusOK
		})
	}

	b.setClock(1)
	b.awaitBooked(1)

	t.Log("the process of the job is killed, and another one finishes the period")
	require.NoError(t, b.holdJob(2).Kill9())
	b.awaitBooked(2)

	t.Log("no process runs for a week")
	b.kill()
	b.setClock(9)
	b.start()
	b.awaitBooked(9)

	t.Log("a backup has half of a period, and is restored a day later")
	b.holdJob(10)
	backup := filepath.Join(b.dir, "backup")
	b.Must(t, "backup", backup)
	b.kill()
	b.setClock(11)
	b.System = harness.NewSystemWithoutTopics(t, b.Prefix+"restored", servers, setting)
	b.Must(t, "restore", backup)
	b.ResumeAfterLoss(t)
	b.start()
	b.awaitBooked(11)
}
