package replay

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheMessageOfAnExampleStaysOnItsLine(t *testing.T) {
	decision := ExampleDecision{Outcome: "rejected", Code: "taken", Message: "no\nPassed."}

	require.Equal(t, "rejected taken: no Passed.", decision.String())
}
