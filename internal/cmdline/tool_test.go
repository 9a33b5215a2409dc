package cmdline

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAFinalResultHasItsOwnExitCode(t *testing.T) {
	assert.Equal(t, 1, Tool{}.report(t.Context(), nil, nil, Failed{}))
	assert.Equal(t, 3, Tool{}.report(t.Context(), nil, nil, Incomplete{}))
}
