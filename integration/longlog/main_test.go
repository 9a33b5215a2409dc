//go:build full

package longlog_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
)

func TestMain(m *testing.M) {
	containers.Main(m, containers.WithKafka(), containers.WithPostgres(), containers.WithElasticsearch())
	harness.Clean()
}
