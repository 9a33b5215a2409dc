//go:build full

// Package platforms_test runs cqrsflow on the kinds of servers that companies have: with ACLs, behind a pooler, in
// other versions, from other vendors, and with brokers that fail. docs/guides/deploy.md#shared-and-managed-servers has
// the results.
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
