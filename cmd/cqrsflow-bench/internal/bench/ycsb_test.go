//go:build integration || full

package bench

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

func TestZipf(t *testing.T) {
	const draws = 100_000
	random := rand.New(rand.NewPCG(1, 2))
	for exponent, want := range map[float64][]float64{
		0: {0.25, 0.25, 0.25, 0.25},
		1: {0.48, 0.24, 0.16, 0.12},
	} {
		distribution := newZipf(len(want), exponent)
		shares := make([]float64, len(want))
		for range draws {
			shares[distribution.next(random)] += 1.0 / draws
		}

		assert.InDeltaSlice(t, want, shares, 0.01)
	}
}

func TestAWrongAccountIsReported(t *testing.T) {
	state, err := proto.Marshal(&schoolv1.Wallet{Balance: 5})
	require.NoError(t, err)
	outcome := wire.Outcome{State: state, Version: 3}

	require.NoError(t, account{balance: 5, version: 3}.check(outcome))
	require.Error(t, account{balance: 6, version: 3}.check(outcome))
	require.Error(t, account{balance: 5, version: 1}.check(outcome), "two transfers that cancel each other")
}
