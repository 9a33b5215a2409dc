package program

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// KeyBackup describes how the keys of personal data are saved and restored. Unlike the state of other features (see
// Backup), the keys are not part of an increment. They are in a single file, which each backup replaces, so that an
// erasure also takes effect in earlier increments. All fields are required.
type KeyBackup struct {
	// Save creates or replaces the key file. It runs after the events have been copied, and fails unless the file has
	// all their keys. eventsSince returns the events of the new increment, and of the earlier increments that were
	// taken at or after a time. Save must not change the system, and needs no wrapping key.
	Save func(
		ctx context.Context, system BackupSystem, path string, eventsSince func(time.Time) Events,
	) (KeyFile, error)
	// Verify checks that a key file is intact, and has the keys of all events. It needs no server and no wrapping key.
	Verify func(ctx context.Context, path string, events Events) (KeyFile, error)
	// Restore checks that the events of a restore can be decrypted and encrypted, and changes nothing. Under
	// `dev --reset`, it runs before the settings contain the servers and the generated secrets.
	Restore func(ctx context.Context, system BackupSystem, source KeySource) (KeyRestorer, error)
}

// Events calls visit for each event of a sequence, and stops at the first error. The events of a stream are in order.
// visit must not modify the event.
type Events func(visit func(*event.Envelope) error) error

// KeyFile describes a key file.
type KeyFile struct {
	Path string `json:"path"`
	// Live, Erased and Lost count the keys by their state.
	Live   int64 `json:"live"`
	Erased int64 `json:"erased"`
	Lost   int64 `json:"lost"`
	// Withheld contains the versions of the events whose keys are erased in the file, although consumers can still use
	// them in the system. The addresses have no boundary. Only KeyBackup.Save sets the field.
	Withheld map[event.Address][]event.Version `json:"-"`
}

// KeySource describes the input of a restore.
type KeySource struct {
	// Path is the key file. If it is empty, the keys must be in PostgreSQL.
	Path string
	// AcceptLost allows events whose keys are missing. These keys are recorded as lost.
	AcceptLost bool
	// Place returns the address that a stream has after the restore. ok is false if the stream is not restored.
	Place func(event.Address) (_ event.Address, ok bool)
	// Events are the restored events, with their new addresses.
	Events Events
	// Taken is when the restored increment began. It is zero for the events of another store.
	Taken time.Time
	// LaterErasures are the Forgotten events of the increments that follow the restored one, with their new addresses.
	LaterErasures []*event.Envelope
}

// KeyRestorer restores the keys of personal data, and encrypts the personal fields that are clear text in the source.
// After an interruption, a new KeyRestorer repeats Import, and gets the events that were not committed.
type KeyRestorer interface {
	// Summary returns the number of events whose bodies Prepare replaces, and sentences for the operator.
	Summary() (encrypted int64, notes []string)
	// Import merges the key file into PostgreSQL. It also records the erasures that are later than the restored
	// increment. It runs before any event is written, and returns sentences for the operator.
	Import(ctx context.Context) (notes []string, err error)
	// Prepare runs before the events of each Kafka transaction are written. It encrypts their bodies where necessary,
	// stores their keys, and destroys the keys that their Forgotten events cover.
	Prepare(ctx context.Context, events []*event.Envelope) error
	// Close releases the key file and the connections.
	Close()
}

// KeyBackup returns the functions that save and restore the keys of personal data, or nil if the program has none.
func (p *Program) KeyBackup() *KeyBackup {
	return p.vaultHooks().KeyBackup
}
