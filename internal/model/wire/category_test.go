package wire

import (
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
)

func TestOneCategory(t *testing.T) {
	err := OneCategory(fmt.Errorf("%w: %w", event.ErrUnavailable,
		errors.Join(event.ErrMalformed, event.ErrNoTenant, io.EOF)))
	matches := map[error]bool{
		event.ErrUnavailable: true, event.ErrMalformed: false, event.ErrNoTenant: false,
		io.EOF: true,
	}
	for target, want := range matches {
		if got := errors.Is(err, target); got != want {
			t.Errorf("errors.Is(err, %v) = %t, want %t", target, got, want)
		}
	}
}
