package processor

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

func TestFailingHandlerLogsNoQuotedValue(t *testing.T) {
	env := newErasureEnv(t)
	env.typ = aggregates.MustTypeOf(decider.New[*hotelv1.Guest]("account",
		decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Guest, cmd *hotelv1.Register) (decider.Events, error) {
			_, err := time.Parse(time.DateOnly, cmd.Name)
			if cmd.Country == "panic" {
				panic(err)
			}

			return nil, err
		}),
		decider.Apply(func(*hotelv1.Guest, *hotelv1.Registered) {})))
	logFile, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	stop := env.start(env.dir, func(cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(logFile, nil)) })

	for _, body := range []string{`{"name":"Quirinal"}`, `{"name":"Quirinal","country":"panic"}`} {
		env.do(env.commands, wire.Command{Stream: "a", Type: "hotel.v1.Register"}, []byte(body))
	}

	stop()
	require.NoError(t, logFile.Close())
	logged, err := os.ReadFile(logFile.Name())
	require.NoError(t, err)
	require.Contains(t, string(logged), "parsing time")
	require.NotContains(t, string(logged), "Quirinal")
}
