package personal

import (
	"bytes"
	"context"

	"github.com/cqrsflow/cqrsflow/event"
)

// The limits of the events that a Decrypter holds back.
const (
	maxPendingEvents = 2000
	maxPendingBytes  = 4 << 20
)

// Decrypter decrypts a sequence of events in batches, so that one query reads the keys of many events. It passes the
// events on in their order. Until the first encrypted event, it neither delays nor copies events. It is not safe for
// concurrent use.
type Decrypter struct {
	// Cipher is nil in a program without personal data.
	Cipher Cipher
	// Purpose is the reason for decrypting.
	Purpose Purpose
	// Next receives the events. It must not retain them. An error is returned by Add or Flush.
	Next func(*event.Envelope) error

	// HasErased is set once an event has been passed on with fields that are empty because of an erased or lost key.
	HasErased bool
	// IsErased is true while Next has such an event.
	IsErased bool

	pending      []*event.Envelope
	pendingBytes int
}

// Add adds the next event. The caller may reuse the event and its body afterwards.
func (d *Decrypter) Add(ctx context.Context, e *event.Envelope) error {
	if len(d.pending) == 0 && !IsEncrypted(e.Data) {
		return d.Next(e)
	}

	copied := *e
	copied.Data = bytes.Clone(e.Data)
	d.pending = append(d.pending, &copied)
	d.pendingBytes += len(e.Data)
	if len(d.pending) < maxPendingEvents && d.pendingBytes < maxPendingBytes {
		return nil
	}

	return d.Flush(ctx)
}

// Flush passes on the remaining events. Call it after the last event.
func (d *Decrypter) Flush(ctx context.Context) error {
	events := d.pending
	d.pending = nil
	d.pendingBytes = 0
	erased, err := DecryptFor(ctx, d.Cipher, d.Purpose, events...)
	if err != nil {
		return err
	}

	d.HasErased = d.HasErased || len(erased) > 0
	for _, e := range events {
		d.IsErased = erased[e]
		if err := d.Next(e); err != nil {
			return err
		}
	}

	d.IsErased = false
	return nil
}
