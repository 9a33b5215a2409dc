package reactors_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestDeadLettersQuoteNoPersonalData(t *testing.T) {
	t.Parallel()
	_, parseErr := time.Parse(time.DateOnly, "Quirinal")
	for name, fail := range map[string]func(string) error{
		"error": func(string) error { return parseErr },
		"panic": func(string) error { panic(parseErr) },
	} {
		t.Run(name, func(t *testing.T) {
			log := logtest.New(t, 1, "order", "customer")
			log.Append(t, "order", paid("o-1", "c-1"))
			cfg := rejecting(config(t, log), fail)
			cfg.BeginAt = consumers.Start
			personalOrders := *cfg.Aggregates["order"]
			personalOrders.Personal = true
			cfg.Aggregates["order"] = &personalOrders

			r, _ := start(t, cfg)
			poll.Until(t, "the stream is dead-lettered", func() bool { return r.Status().Jobs.Dead == 1 })
			reason := listDeadLetters(t, r)[0].Error
			require.Contains(t, reason, "parsing time")
			require.NotContains(t, reason, "Quirinal")
		})
	}
}
