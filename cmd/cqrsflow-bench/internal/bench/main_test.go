//go:build integration || full

package bench

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestMain(m *testing.M) { pgtest.Main(m) }
