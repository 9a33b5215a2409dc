package event

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestOneCategory(t *testing.T) {
	err := OneCategory(fmt.Errorf("%w: %w", ErrUnavailable, errors.Join(ErrMalformed, io.EOF)))
	for target, want := range map[error]bool{ErrUnavailable: true, ErrMalformed: false, io.EOF: true} {
		if got := errors.Is(err, target); got != want {
			t.Errorf("errors.Is(err, %v) = %t, want %t", target, got, want)
		}
	}
}
