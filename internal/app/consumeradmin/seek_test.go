package consumeradmin

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
)

func TestOnlyThePlanOfASeekAsksForConfirmation(t *testing.T) {
	t.Parallel()
	notes := func(execute bool) string {
		plan := seek.Plan{Repeats: 6, Old: 6}
		new(Admin).explain(&plan, seek.Request{KnownSince: time.Now(), Execute: execute})
		return fmt.Sprint(plan.Notes)
	}

	assert.Contains(t, notes(false), "--max-dead-letters 6")
	assert.NotContains(t, notes(true), "--max-dead-letters")
}
