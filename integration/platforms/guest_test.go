//go:build full

package platforms_test

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// A team starts without permissions. It gets exactly the permissions that `doctor` lists, and another team creates its
// topics. Then everything works through PgBouncer, and no state is left in PgBouncer's sessions.
func TestGuest(t *testing.T) {
	kafka := containers.Kafka(t, containers.Authorizer(true))
	database := harness.Database(t, containers.Postgres(t).URL, "company")
	direct := harness.CreateRestrictedUser(t, database)
	pooled := harness.PgBouncer(t, direct)
	s := harness.NewSystemWithoutTopics(t, "shop", harness.Servers{Brokers: kafka.Brokers[0]},
		"CQRSFLOW_POSTGRES_URL="+pooled)
	s.Postgres = database
	admin := kadm.NewClient(s.Kafka(t))
	doctor := func(code int, want ...string) (out string) {
		t.Helper()
		// ACLs take a moment
		poll.Eventually(t, harness.Timeout, "doctor prints "+strings.Join(want, "; "), func() error {
			r := s.CLI(t, "doctor", "--roles", strings.Join(harness.AllRoles, ","))
			out = r.Stdout
			if r.Code != code || slices.ContainsFunc(want, func(text string) bool {
				return !strings.Contains(out, text)
			}) {
				return errors.New(r.String())
			}

			return nil
		})
		return out
	}
	allow := func(b *kadm.ACLBuilder, prefixed bool) *kadm.ACLBuilder {
		t.Helper()
		b.Allow("User:ANONYMOUS").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
		if prefixed {
			b.ResourcePatternType(kadm.ACLPatternPrefixed)
		}

		if made, err := admin.CreateACLs(t.Context(), b); err != nil || made[0].Err != nil {
			t.Fatalf("cannot create the ACLs: %v, %v", made, err)
		}

		return b
	}
	revoke := func(b *kadm.ACLBuilder) {
		t.Helper()
		if gone, err := admin.DeleteACLs(t.Context(), b); err != nil || len(gone[0].Deleted) == 0 {
			t.Fatalf("cannot delete the ACLs: %v, %v", gone, err)
		}
	}

	if r := s.CLI(t, "topology", "verify"); r.Code == 0 || !strings.Contains(r.Stderr, "cqrsflow doctor") {
		t.Errorf("without rights: %s", r)
	}

	for role, operates := range map[string]bool{"api": true, "identity": false} {
		r := s.CLI(t, "doctor", "--roles", role)
		writes := map[string]bool{
			"user.commands": true, "user.dead-letters": operates, "consumers": operates,
			"operations": true, // the role identity records who has changed a user
		}
		for topic, want := range writes {
			if got := strings.Contains(r.Stdout, "--topic shop."+topic); got != want {
				t.Errorf("doctor asks for %s to write to %s: got %t, want %t\n%s", role, topic, got, want, r)
			}
		}
	}

	advice := doctor(1, "Kafka: NOT ok", "PostgreSQL: NOT ok", "--transactional-id shop.")
	for _, m := range regexp.MustCompile(
		`--allow-principal 'User:ANONYMOUS' --operation (\w+) --(\S+) (\S+) --resource-pattern-type prefixed`).
		FindAllStringSubmatch(advice, -1) {
		op, err := kmsg.ParseACLOperation(m[1])
		if err != nil {
			t.Fatal(err)
		}

		b := kadm.NewACLs().Operations(op)
		allow(map[string]func(...string) *kadm.ACLBuilder{
			"topic":            b.Topics,
			"group":            b.Groups,
			"transactional-id": b.TransactionalIDs,
		}[m[2]](m[3]), true)
	}

	harness.Exec(t, database, regexp.MustCompile(`GRANT .*;`).FindString(advice))
	doctor(1, "23 topics do not exist", "--operation Create", "PostgreSQL: ok", "leads to a pooler")

	// The platform team sets only the required topic settings, and keeps its defaults for the rest.
	creates := allow(kadm.NewACLs().Topics("shop.").Operations(kadm.OpCreate), true)
	for _, aggregate := range []string{"user", "experiment", "order", "customer"} {
		topics := topology.TopicsOf("shop", aggregate)
		for topic, settings := range map[string]map[string]*string{
			topics.Commands:    {"message.timestamp.type": new("LogAppendTime")},
			topics.Events:      {"retention.ms": new("-1")},
			topics.Outcomes:    nil,
			topics.Snapshots:   {"cleanup.policy": new("compact")},
			topics.DeadLetters: {"cleanup.policy": new("compact")},
		} {
			poll.Eventually(t, harness.Timeout, "the topic is created", func() error {
				_, err := admin.CreateTopic(t.Context(), harness.Partitions, 1, settings, topic)
				return err
			})
		}
	}

	compacted := map[string]*string{"cleanup.policy": new("compact")}
	for _, topic := range []string{
		topology.SchemasTopic("shop"), topology.ConsumersTopic("shop"), topology.OperationsTopic("shop"),
	} {
		if _, err := admin.CreateTopic(t.Context(), 1, 1, compacted, topic); err != nil {
			t.Fatal(err)
		}
	}

	revoke(creates)
	allow(kadm.NewACLs().Topics("shop.copy.").Operations(kadm.OpCreate), true) // for a restore
	revoke(kadm.NewACLs().Clusters().Allow("User:ANONYMOUS").AllowHosts("*").Operations(kadm.OpAlter).
		ResourcePatternType(kadm.ACLPatternLiteral))
	doctor(1, "never been recorded")
	if r := s.Must(t, "topology",
		"apply"); !strings.Contains(r.Stdout, "note: retention.ms of topic shop.order.outcomes stays 604800000") ||
		strings.Contains(r.Stdout, "change topic") {
		t.Errorf("topology apply: %s", r)
	}

	doctor(0, "Kafka: ok", "can be ended only by the process that ran it")
	if r := s.CLI(t, "doctor", "--roles", "api", "--postgres-direct-url-file", harness.File(t, pooled)); r.Code != 1 ||
		!strings.Contains(r.Stdout, "a pooler, too") {
		t.Errorf("with a direct URL that is none: %s", r)
	}

	all := s.Serve(t, strings.Join(harness.AllRoles, ","))
	all.AwaitReady(t)
	shop(t, s, 20)
	s.Must(t, "smoke")
	s.Must(t, "projection", "rebuild", "orders")
	s.Must(t, "verify")
	s.Must(t, "doctor", "--roles", "api", "--postgres-direct-url-file", harness.File(t, direct))
	backup := t.TempDir()
	s.Must(t, "backup", backup)
	all.Stop(t)
	if r := s.CLI(t, "restore", backup, "--prefix", "shop.other"); r.Code == 0 ||
		!strings.Contains(r.Stderr, "create topic") {
		t.Errorf("a restore without the right to create topics: %s", r)
	}

	s.Must(t, "restore", backup, "--prefix", "shop.copy")
	if log := all.Stderr.String(); strings.Count(log, "hanging transaction") != 1 ||
		strings.Contains(log, "AUTHORIZATION") {
		t.Errorf("the log:\n%s", log)
	}

	for range 25 { // more than the pooler has sessions
		harness.Exec(t, pooled,
			`DO $$ BEGIN ASSERT NOT EXISTS (SELECT FROM pg_prepared_statements UNION ALL SELECT FROM pg_listening_channels() UNION ALL SELECT FROM pg_locks WHERE locktype = 'advisory'
			UNION ALL SELECT FROM pg_class WHERE relnamespace = 'public'::regnamespace) AND current_setting('search_path') = '"$user", public'; END $$`)
	}
}
