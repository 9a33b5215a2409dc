//go:build full

// Package platforms_test runs cqrsflow on the kinds of servers that companies have: with ACLs, behind a pooler, in
// other versions, from other vendors, and with brokers that fail. docs/guides/deploy.md#platforms
// summarizes the results.
//
// These platforms are tested on real servers. The fault tests kill and freeze processes and servers under load.
//
//   - Apache Kafka 4.4: all tests.
//   - Apache Kafka 3.9, and 4.3 with transaction.version=1: late and duplicated requests. Fault tests on 3.9.
//   - Three brokers: each broker killed, frozen and restarted. Fault tests.
//   - Kafka with ACLs: exactly the ACLs that doctor lists, and topics that another user has created. Fault tests.
//   - Kafka logins: TLS, mTLS, PLAIN and SCRAM. OAUTHBEARER with a token file, and with client credentials from
//     Keycloak 26.
//   - PostgreSQL 18 behind PgBouncer 1.18 with transaction pooling: a user who may only create schemas. Fault tests.
//   - Elasticsearch 8.19 and 9.1, OpenSearch 2.19: indexing, searching and rebuilding. Logins, and users and API keys
//     with exactly the documented roles, only with Elasticsearch 8.
package platforms_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/model"
	"github.com/cqrsflow/cqrsflow/integration/internal/traffic"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestMain(m *testing.M) {
	containers.Main(m, containers.WithKafka(), containers.WithPostgres())
	harness.Clean()
}

// shop sends orders, and reads each after every command. It then compares the log and the read models with them.
func shop(t *testing.T, s *harness.System, orders int) model.Shop {
	t.Helper()
	want, err := (&traffic.HTTP{
		API:          s.API,
		Orders:       orders,
		Clients:      4,
		Name:         "web",
		RetryTimeout: harness.Timeout,
		Read:         true,
	}).Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	poll.Eventually(t, harness.Timeout, "everything is as ordered", func() error {
		return validate.Everything(t.Context(), s.Target, want)
	})
	return want
}
