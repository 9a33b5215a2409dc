package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// logged is subscriber.On for a handler whose calls the test can see.
func logged[E proto.Message](name string, handle func(context.Context, *event.Recorded, E) error) subscriber.Handler {
	return subscriber.On(func(ctx context.Context, e *event.Recorded, body E) error {
		line := fmt.Sprintf("%s %s %s", time.Now().Format(time.RFC3339Nano), name, e.IdempotencyKey())
		if err := appendLine(bank.CallsFile(os.Getenv(bank.DefectsEnv)), line); err != nil {
			return err
		}

		if err := handle(ctx, e, body); err != nil {
			return err
		}

		return appendLine(bank.SuccessesFile(os.Getenv(bank.DefectsEnv)), name+" "+e.IdempotencyKey())
	})
}

func appendLine(path, line string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}

	_, err = fmt.Fprintln(file, line)
	return errors.Join(err, file.Close())
}
