package secret

import (
	"fmt"
	"io"
	"log/slog"
)

// Masked replaces a secret wherever it is shown.
const Masked = "[secret]"

// Value holds a secret. Printing, logging or encoding a Value gives Masked, for every verb and at any depth of nesting.
// The secret is stored in a closure, which no encoder can inspect. A pointer would not be enough, because package fmt
// follows a pointer in an unexported field for some verbs. The zero Value holds the zero value of T. A Value is as safe
// for concurrent use as T.
type Value[T any] struct{ reveal func() T }

// Text and Bytes are the most common secrets.
type (
	Text  = Value[string]
	Bytes = Value[[]byte]
)

// Of returns v as a secret.
func Of[T any](v T) Value[T] { return Value[T]{reveal: func() T { return v }} }

// Reveal returns the secret. Call it only where the secret is used.
func (v Value[T]) Reveal() T {
	if v.reveal == nil {
		var zero T
		return zero
	}

	return v.reveal()
}

// String returns Masked.
func (Value[T]) String() string { return Masked }

// Format writes Masked for every verb.
func (Value[T]) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, Masked) }

// LogValue returns Masked.
func (Value[T]) LogValue() slog.Value { return slog.StringValue(Masked) }

// MarshalText returns Masked, which also covers JSON.
func (Value[T]) MarshalText() ([]byte, error) { return []byte(Masked), nil }
