// Package cleartext lets tests without PostgreSQL use aggregates that have personal fields.
package cleartext

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// Cipher is a personal.Cipher that encrypts nothing.
type Cipher struct{}

// Encrypt returns the body unchanged, and no keys.
func (Cipher) Encrypt(e *event.Envelope, _ *personal.Marks) ([]byte, []personal.Key, error) {
	return e.Data, nil, nil
}

// StoreKeys does nothing.
func (Cipher) StoreKeys(context.Context, []personal.Key) error { return nil }

// Decrypt does nothing, and finds no erased events.
func (Cipher) Decrypt(context.Context, personal.Purpose, []*event.Envelope) ([]*event.Envelope, error) {
	return nil, nil
}

// Secret returns an empty secret.
func (Cipher) Secret(context.Context, []byte) (secret.Bytes, error) { return secret.Bytes{}, nil }
