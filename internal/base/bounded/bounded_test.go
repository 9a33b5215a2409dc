package bounded_test

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
)

func TestAnInputMayReachItsLimit(t *testing.T) {
	content, err := bounded.ReadAll(strings.NewReader("abc"), 3)

	require.NoError(t, err)
	require.Equal(t, "abc", string(content))
}

func TestAnEndlessInputIsRefused(t *testing.T) {
	_, err := bounded.ReadAll(rand.Reader, bounded.MiB)

	require.ErrorContains(t, err, "larger than the limit of 1 MiB")
}
