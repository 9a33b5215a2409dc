package usercode_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

func TestCallRecoversPanics(t *testing.T) {
	_, err := usercode.Call(t.Context(), time.Minute, func(context.Context) (int, error) { panic(`bad name "Ada"`) })
	require.True(t, usercode.IsPanic(err))
	assert.NotContains(t, err.Error(), "Ada")
	assert.Contains(t, usercode.Stack(err).Value.String(), "usercode_test.go")

	_, err = usercode.Call(t.Context(), time.Minute, func(context.Context) (int, error) {
		runtime.Goexit()
		return 0, nil
	})
	assert.True(t, usercode.IsPanic(err))
}

func TestCallLeavesAFunctionThatHangs(t *testing.T) {
	release := make(chan struct{})
	_, err := usercode.Call(t.Context(), time.Millisecond, func(context.Context) (int, error) {
		<-release
		return 0, assert.AnError
	})
	hang, hangs := errors.AsType[*usercode.HangError](err)
	require.True(t, hangs)

	close(release)
	assert.ErrorIs(t, <-hang.Returned, assert.AnError)
}

func TestResultOf(t *testing.T) {
	for want, errs := range map[usercode.Result][]error{
		usercode.Done:        {nil},
		usercode.Skipped:     {fmt.Errorf("a test record: %w", consumers.ErrSkip)},
		usercode.Later:       {consumers.Later(nil), consumers.Later(event.ErrUnavailable)},
		usercode.Unavailable: {event.ErrUnavailable, event.ErrOutcomeUnknown},
		usercode.DeadLetter: {
			consumers.DeadLetter(nil), consumers.DeadLetter(event.ErrUnavailable), &usercode.HangError{},
		},
		usercode.Failed: {assert.AnError, context.DeadlineExceeded},
	} {
		for _, err := range errs {
			assert.Equal(t, want, usercode.ResultOf(err), "%v", err)
		}
	}
}
