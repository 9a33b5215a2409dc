//go:build full

// Package outbound_test publishes to another team's topic on a real Kafka with ACLs, while the topic rejects records,
// processes are killed and frozen, and a backup is restored.
package outbound_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestMain(m *testing.M) {
	harness.Program = "github.com/cqrsflow/cqrsflow/integration/outbound/program"
	containers.Main(m, containers.WithPostgres())
	harness.Clean()
}

const (
	topic    = "public.addresses"
	students = 24
	tenants  = 8
)

// scenario is a system whose students change their addresses. The program's other outbound topic never gets an ACL.
type scenario struct {
	*harness.System
	t     *testing.T
	admin *kadm.Client
	// want contains the versions to be published, by key. Each student's entry is used by one goroutine at a time.
	want [students][]int
}

func tenantOf(student int) string { return fmt.Sprint("org", student%tenants) }

func keyOf(student int) string { return fmt.Sprint(tenantOf(student), "/s", student) }

// send sends a command to a student, and returns the student's new version.
func (s *scenario) send(student int, command, body string) int {
	var result struct{ Version int }
	url := fmt.Sprintf("%s/v1/students/s%d/%s", s.API, student, command)
	resp, err := harness.Request(context.Background(), http.MethodPost, url, body,
		"Cqrs-Tenant: "+tenantOf(student), "Prefer: wait=30")
	if err != nil || resp.Status != http.StatusOK || json.Unmarshal(resp.Body, &result) != nil {
		s.t.Errorf("%s: %v, %v", url, resp, err)
	}

	return result.Version
}

// change gives a student a new address, and expects a record for that.
func (s *scenario) change(student int) {
	email := fmt.Sprintf(`{"email": "s%d-%d@example.com"}`, student, len(s.want[student]))
	s.want[student] = append(s.want[student], s.send(student, "change-email", email))
}

// load changes all addresses again and again, until the returned function is called.
func (s *scenario) load() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var callers sync.WaitGroup
	for student := range students {
		callers.Go(func() {
			for ctx.Err() == nil && !s.t.Failed() {
				s.change(student)
			}
		})
	}

	stop = func() {
		cancel()
		callers.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}

// allow grants an operation on the topic, and returns the ACL.
func (s *scenario) allow(operation kadm.ACLOperation) *kadm.ACLBuilder {
	s.t.Helper()
	acl := kadm.NewACLs().Topics(topic).Operations(operation).Allow("User:ANONYMOUS").AllowHosts("*").
		ResourcePatternType(kadm.ACLPatternLiteral)
	if created, err := s.admin.CreateACLs(s.t.Context(), acl); err != nil || created[0].Err != nil {
		s.t.Fatalf("create the ACL: %v, %v", created, err)
	}

	return acl
}

// awaitReady waits until the process is ready. Unlike Role.AwaitReady, it does not require every part to be ready.
func (s *scenario) awaitReady(process *harness.Role) {
	s.t.Helper()
	poll.Eventually(s.t, harness.Timeout, "the process is ready", func() error {
		resp, err := harness.Request(s.t.Context(), http.MethodGet, process.Ops+"/readyz", "")
		if err == nil && resp.Status != http.StatusOK {
			return errors.New(resp.String())
		}

		return err
	})
}

// awaitOutput waits until the output of a client command contains all texts.
func (s *scenario) awaitOutput(args []string, texts ...string) {
	s.t.Helper()
	s.awaitTexts(args[0], func() string { return s.CLI(s.t, args...).Stdout }, texts...)
}

func (s *scenario) awaitTexts(source string, read func() string, texts ...string) {
	s.t.Helper()
	poll.Eventually(s.t, harness.Timeout, fmt.Sprintf("%s shows %q", source, texts), func() error {
		got := read()
		if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(got, text) }) {
			return errors.New(got)
		}

		return nil
	})
}

// awaitProblem waits until doctor, the log and the status of the pipeline show a problem.
func (s *scenario) awaitProblem(process *harness.Role, problem string) {
	s.t.Helper()
	s.awaitOutput([]string{"doctor", "--roles", "react"}, "outbound topics: NOT ok", problem)
	s.awaitTexts("the log", process.Stderr.String, problem)
	s.awaitTexts("the status", func() string { return string(s.Do(s.t, http.MethodGet, "/v1/pipeline", "").Body) },
		problem)
}

// awaitProgress waits until the topic has grown. It needs no permission to read the topic.
func (s *scenario) awaitProgress() {
	s.t.Helper()
	harness.AwaitMore(s.t, "records are published", 500, func() (total int64) {
		ends, _ := s.admin.ListCommittedOffsets(s.t.Context(), topic) // after an error, there is no progress
		ends.Each(func(end kadm.ListedOffset) { total += max(end.Offset, 0) })
		return total
	})
}

// published is the content of the topic for a consumer that reads committed records.
type published struct {
	// versions contains the versions for each student, in order, without repeats.
	versions [students][]int
	// total counts all records, and repeats those with the ce_id of an earlier record.
	total, repeats int
}

func (s *scenario) read() (got published, err error) {
	ends, err := kafkaclient.Complete(s.admin.ListEndOffsets(s.t.Context(), topic))
	if err != nil {
		return got, err
	}

	seen := map[string]bool{}
	visit := func(record *kgo.Record) error {
		got.total++
		isID := func(header kgo.RecordHeader) bool { return header.Key == "ce_id" }
		i := slices.IndexFunc(record.Headers, isID)
		if i < 0 {
			return fmt.Errorf("the record %s was committed", record.Key)
		}
		if seen[string(record.Headers[i].Value)] {
			got.repeats++
			return nil
		}

		seen[string(record.Headers[i].Value)] = true
		var data struct {
			Version int `json:"name,string"`
		}
		_, id, _ := strings.Cut(string(record.Key), "/s")
		student, keyErr := strconv.Atoi(id)
		valueErr := json.Unmarshal(record.Value, &data)
		got.versions[student] = append(got.versions[student], data.Version)
		return errors.Join(keyErr, valueErr)
	}
	client := s.Kafka(s.t)
	for partition, end := range ends[topic] {
		span := partitionlog.Span{Topic: topic, Partition: partition, To: end.Offset}
		if err := partitionlog.Read(s.t.Context(), client, span, nil, visit); err != nil {
			return got, err
		}
	}

	return got, nil
}

// awaitPublished waits until the topic has exactly the expected records, in order, and that many repeats.
func (s *scenario) awaitPublished(repeats int) {
	s.t.Helper()
	poll.Eventually(s.t, harness.Timeout, "everything is published", func() error {
		got, err := s.read()
		if err != nil {
			return err
		}

		if diff := cmp.Diff(s.want, got.versions); diff != "" || got.repeats != repeats {
			return fmt.Errorf("%d repeats, want %d; versions (-want +got):\n%s", got.repeats, repeats, diff)
		}

		s.t.Logf("%d records, of which %d are repeats", got.total, got.repeats)
		return nil
	})
}

func TestOutbound(t *testing.T) {
	containers.Require(t)
	const mayChangeACLs = true
	options := []containers.Option{containers.Authorizer(mayChangeACLs)}
	if containers.Platform("kafka3") {
		options = append(options, containers.Kafka3())
	}

	kafka := containers.Kafka(t, options...)
	servers := harness.Servers{Brokers: kafka.Brokers[0], Postgres: containers.Postgres(t).URL}
	s := &scenario{t: t, System: harness.NewSystem(t, servers, harness.PersonalDataKeys)}
	s.admin = kadm.NewClient(s.Kafka(t))
	core := s.Serve(t, "command,api,project")
	publishers := []*harness.Role{s.Serve(t, "react"), s.Serve(t, "react")}
	for _, process := range append(publishers, core) {
		s.awaitReady(process)
	}

	for student := range students {
		s.send(student, "register", fmt.Sprintf(`{"name": "S", "email": "s%d@example.com"}`, student))
		s.change(student)
	}

	s.waitForTheTopic(publishers[0])
	s.killAndFreeze(publishers)
	s.rejectRecords()
	s.restore(core, publishers)
}

// waitForTheTopic provides the ACL and the topic, one after the other, and then revokes the ACL for a while.
func (s *scenario) waitForTheTopic(publisher *harness.Role) {
	s.awaitProblem(publisher, "lacks the permission Write on the topic "+topic)
	write := s.allow(kadm.OpWrite)
	s.awaitProblem(publisher, topic+" does not exist")

	s.allow(kadm.OpCreate)
	poll.Eventually(s.t, harness.Timeout, "the topic is created", func() error {
		_, err := s.admin.CreateTopic(s.t.Context(), 3, 1, map[string]*string{
			"cleanup.policy":                  new("compact"),
			"min.compaction.lag.ms":           new("86400000"),
			"max.message.bytes":               new("20000"),
			"message.timestamp.before.max.ms": new("86400000"),
		}, topic)
		return err
	})

	defer s.load()()
	s.awaitProgress()
	logged := len(publisher.Stderr.String())
	if _, err := s.admin.DeleteACLs(s.t.Context(), write); err != nil {
		s.t.Fatal(err)
	}

	s.awaitTexts("the log", func() string { return publisher.Stderr.String()[logged:] },
		"lacks the permission Write on the topic "+topic)
	s.allow(kadm.OpWrite)
	s.awaitProgress()
}

// killAndFreeze interrupts the publishers under load: first while they may only write the topic, and then while they
// may also read it.
func (s *scenario) killAndFreeze(publishers []*harness.Role) {
	stop := s.load()
	killEach := func() {
		for _, process := range publishers {
			if err := process.Kill9(); err != nil {
				s.t.Fatal(err)
			}

			s.awaitProgress()
			process.Start(s.t)
			s.awaitReady(process)
			s.awaitProgress()
		}
	}
	killEach()
	s.allow(kadm.OpRead)
	killEach()

	// The frozen process continues its transaction after the other process has taken over.
	if err := syscall.Kill(publishers[0].PID(), syscall.SIGSTOP); err != nil {
		s.t.Fatal(err)
	}

	poll.Eventually(s.t, harness.Timeout, "the frozen process has left the group", func() error {
		group := s.Prefix + ".addresses.v1"
		described, err := s.admin.DescribeGroups(s.t.Context(), group)
		if members := len(described[group].Members); members != 1 {
			return fmt.Errorf("%d members; %w", members, err)
		}

		return nil
	})
	s.awaitProgress()
	if err := syscall.Kill(publishers[0].PID(), syscall.SIGCONT); err != nil {
		s.t.Fatal(err)
	}

	s.awaitProgress()
	stop()
	s.awaitPublished(0)
}

// rejectRecords causes a record for each of the broker's reasons to reject one, among acceptable records.
func (s *scenario) rejectRecords() {
	names := []string{"large", "keyless", "ancient"}
	var waiting []int
	var callers sync.WaitGroup
	for student := len(names); student < students; student++ {
		callers.Go(func() {
			for range 20 {
				s.change(student)
			}
		})
	}

	for student, name := range names {
		s.send(student, "change-email", `{"email": "`+name+`@example.com"}`)
		waiting = append(waiting, s.send(student, "change-email", `{"email": "after@example.com"}`))
	}

	callers.Wait()
	s.awaitOutput([]string{"jobs", "list", "--json"}, "MESSAGE_TOO_LARGE", "INVALID_RECORD", "INVALID_TIMESTAMP")
	s.awaitPublished(0)

	for student := range names {
		stream := strings.Replace(keyOf(student), "/", "/student/", 1)
		s.Jobs().Apply(s.t, "drop", "--consumer", "addresses", "--stream", stream)
		s.want[student] = append(s.want[student], waiting[student])
	}

	s.awaitPublished(0)
}

// restore takes a backup with unpublished events, lets the system publish them, and restores the backup with another
// prefix and other partitions.
func (s *scenario) restore(core *harness.Role, publishers []*harness.Role) {
	for _, process := range publishers {
		process.Stop(s.t)
	}

	changeAll := func() {
		for student := range students {
			s.change(student)
		}
	}
	changeAll()
	changeAll()
	backup := s.t.TempDir()
	keyFile := filepath.Join(s.t.TempDir(), "keys")
	s.Must(s.t, "backup", backup, "--key-file", keyFile)
	publishers[0].Start(s.t)
	s.awaitPublished(0)
	publishers[0].Stop(s.t)
	core.Stop(s.t)

	s.System = harness.NewSystemWithoutTopics(s.t, s.Prefix+"copy", s.Servers, harness.PersonalDataKeys)
	restored := s.Must(s.t, "restore", backup, "--key-file", keyFile, "--partitions", "3")
	if want := "The consumer addresses will handle 48 events"; !strings.Contains(restored.Stdout, want) {
		s.t.Errorf("restore: %s; want %q", restored, want)
	}

	s.ResumeAfterLoss(s.t)
	s.awaitReady(s.Serve(s.t, "command,api,project,react"))
	changeAll()
	s.awaitPublished(2 * students)
}
