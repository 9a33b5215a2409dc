// Package ciphertest contains a cipher of personal data for the tests of readers. It needs no keys, and fails on
// demand.
package ciphertest

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// intactPrefix begins the bodies that Cipher can decrypt. The clear body follows.
const intactPrefix = personal.EncryptedPrefix + "intact"

// Cipher decrypts the events of [Encrypted]. It is safe for concurrent use.
type Cipher struct {
	personal.Cipher // nil, because readers call only Decrypt and Secret

	// Unavailable makes Decrypt fail.
	Unavailable atomic.Bool
	// Erased makes Decrypt report all events as erased. Their fields keep their values.
	Erased atomic.Bool
	// Key is the result of Secret.
	Key string
	// Failures counts the calls that have failed.
	Failures atomic.Int64
}

// NewUnavailable returns a Cipher whose keys are not available yet.
func NewUnavailable() *Cipher {
	c := &Cipher{}
	c.Unavailable.Store(true)
	return c
}

// Decrypt implements personal.Cipher.
func (c *Cipher) Decrypt(_ context.Context, _ personal.Purpose, events []*event.Envelope) ([]*event.Envelope, error) {
	if c.Unavailable.Load() {
		c.Failures.Add(1)
		return nil, fmt.Errorf("%w: the key is missing", event.ErrUnavailable)
	}

	for _, e := range events {
		e.Data = bytes.TrimPrefix(e.Data, []byte(intactPrefix))
	}

	if c.Erased.Load() {
		return events, nil
	}

	return nil, nil
}

// Secret implements personal.Cipher.
func (c *Cipher) Secret(context.Context, []byte) (secret.Bytes, error) {
	return secret.Of([]byte(c.Key)), nil
}

// AwaitFailures waits until Decrypt has failed three more times, which shows that its caller keeps trying.
func (c *Cipher) AwaitFailures(t testing.TB) {
	t.Helper()
	want := c.Failures.Load() + 3
	poll.Until(t, "decryption has failed repeatedly", func() bool { return c.Failures.Load() >= want })
}

// Encrypted returns a command that appends an encrypted event.
func Encrypted(t testing.TB, stream string, body proto.Message) logtest.Command {
	t.Helper()
	data, err := proto.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}

	return logtest.Raw(stream, string(proto.MessageName(body)), append([]byte(intactPrefix), data...))
}

// Altered returns a command that appends an event whose ciphertext has been altered. The body is valid protobuf, so a
// reader that ignored the encryption would get empty fields.
func Altered(stream string, body proto.Message) logtest.Command {
	return logtest.Raw(stream, string(proto.MessageName(body)), []byte(personal.EncryptedPrefix+"\x00"))
}
