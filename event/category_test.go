package event

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestOneCategory(t *testing.T) {
	err := OneCategory(fmt.Errorf("%w: %w", ErrUnavailable, errors.Join(ErrMalformed, ErrNoTenant, io.EOF)))
	matches := map[error]bool{ErrUnavailable: true, ErrMalformed: false, ErrNoTenant: false, io.EOF: true}
	for target, want := range matches {
		if got := errors.Is(err, target); got != want {
			t.Errorf("errors.Is(err, %v) = %t, want %t", target, got, want)
		}
	}
}
