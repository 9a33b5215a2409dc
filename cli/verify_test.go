package cli

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/cli/internal/audit"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

func TestHealDoesNotRebuildAnIndexForARejectedDocument(t *testing.T) {
	printed := newOutput()
	v := verifier{
		verifyCmd:       &verifyCmd{Heal: true},
		env:             &cmdline.Env{Program: shop(), Stdout: printed, Stderr: printed},
		isAuditComplete: true,
		result: verification{
			Logs:        &audit.Report{},
			Projections: []consumerserver.Comparison{{Projection: "stays", Drift: 1, Rejected: 1}},
		},
	}

	require.ErrorIs(t, v.conclude(), cmdline.Failed{})
	assert.Contains(t, printed.String(), "stays lacks 1 document that a rebuild would reject again")
	assert.NotContains(t, printed.String(), "projection rebuild")
}
