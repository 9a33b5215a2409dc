package publisher

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestWaitingCallersAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &KafkaTransport{
			backlog:    backlog{queues: map[queueKey]*queue{}},
			smallTurns: make(chan struct{}, 1),
			largeTurns: make(chan struct{}), // never free, as if the process had no CPU time
			lifetime:   t.Context(),
		}
		order := wire.Command{Aggregate: "order", Stream: "o-1"}
		waiting, stop := context.WithCancel(t.Context())
		ended := make(chan error, maxCallers)
		wait := func() {
			_, err := p.Do(waiting, order, "order", "", nil) // The publisher never gets ready.
			ended <- err
		}
		go func() { ended <- p.Admit(waiting, &order, time.Minute, smallBody+1) }()
		for range maxCallers - 2 {
			go wait()
		}

		synctest.Wait()
		require.NoError(t, p.Admit(t.Context(), &order, time.Minute, smallBody), "small bodies have their own turns")

		go wait()
		synctest.Wait()
		require.ErrorAs(t, p.Admit(t.Context(), &order, time.Minute, smallBody), new(*transport.OverloadError))

		stop()
		for range maxCallers {
			require.ErrorIs(t, <-ended, event.ErrUnavailable)
		}

		require.NoError(t, p.Admit(t.Context(), &order, time.Minute, smallBody))
	})
}
