//go:build full

package robustness_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
)

// cdnow is the path of the file with all real purchases.
const cdnow = "../testdata/cdnow.txt.gz"

func TestMain(m *testing.M) {
	containers.Main(m, containers.WithKafka(), containers.WithPostgres(), containers.WithElasticsearch())
	harness.Clean()
}
