package keystore

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
)

// Row is a row of the table of data keys. docs/format/personal-data.md describes the columns.
type Row struct {
	ID encryption.KeyID
	// Address has no boundary.
	Address      event.Address
	Version      event.Version
	RecordedTime time.Time
	Subject      string
	// WrappingKey and Wrapped are empty unless the key is live.
	WrappingKey string
	Wrapped     []byte
	// ErasedAt is zero unless the key is erased.
	ErasedAt time.Time
	// ReadableIn contains the Findings of an erased key. It is nil if the key's values have not been searched for.
	ReadableIn []string
}

// LostRow returns the row of a key of an event, in the state lost.
func LostRow(id encryption.KeyID, subject string, e *event.Envelope) Row {
	return Row{ID: id, Address: e.Address(), Version: e.Version, RecordedTime: e.RecordedTime, Subject: subject}
}

// IsLive reports whether the row contains its key.
func (r *Row) IsLive() bool { return len(r.Wrapped) > 0 }

// IsErased reports whether the key has been erased.
func (r *Row) IsErased() bool { return !r.ErasedAt.IsZero() }

// Erase removes the key from the row.
func (r *Row) Erase(at time.Time) {
	r.WrappingKey = ""
	r.Wrapped = nil
	r.ErasedAt = at
}
