package program

import (
	"context"
	"encoding/json"
	"iter"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/config"
)

// Backup describes how a feature's state in PostgreSQL gets into a backup, and back. The state is a sequence of JSON
// values. Their format is durable: every later version must restore them (docs/format/backup.md). All fields are
// required.
type Backup struct {
	// Description names the state in messages, such as "the progress of inbound topics".
	Description string
	// Save calls write for each value of the complete state. It runs before the events are copied, so the backup has
	// all events that the state counts as done. The system may be running, or may never have created the feature's
	// tables. Save must not change anything. Without the setting "postgres.url", the backup fails before it calls
	// Save.
	Save func(ctx context.Context, system BackupSystem, write func(value any) error) error
	// Restore replaces the feature's state with the saved values, and creates the feature's tables if necessary. The
	// system may have another prefix and other partitions than the one that was saved. No role is running.
	//
	// If the source has no state of the feature, values is empty. Restore must still remove the state that a former
	// system has left, because that state may be ahead of the restored events. After an interruption, Restore is
	// called again. The notes are sentences for the operator, such as announcements of repeated work.
	Restore func(
		ctx context.Context,
		system BackupSystem,
		values iter.Seq2[json.RawMessage, error],
	) (notes []string, err error)
}

// BackupSystem is the system that is backed up, or into which a backup is restored.
type BackupSystem struct {
	Program *Program
	// Settings has the setting "postgres.url".
	Settings *config.Settings
	// Client is a Kafka client for administrative requests.
	Client *kgo.Client
	// Local is true if Kafka is embedded, so that the process creates the foreign topics after a restore.
	Local bool
	// WithoutTenants are the tenants whose data a restore leaves out.
	WithoutTenants []string
}
