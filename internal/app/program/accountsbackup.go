package program

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/config"
)

// AccountsBackup describes how the users' accounts are saved and restored. Like the keys of personal data (see
// KeyBackup), they are not part of an increment. They are in a single encrypted file, which each backup replaces, so
// that erased users leave the backup. All fields are required.
type AccountsBackup struct {
	// Log is the name of the log with the events of the users.
	Log string
	// IsEmpty reports whether the system has never had an account.
	IsEmpty func(ctx context.Context, settings *config.Settings) (bool, error)
	// Save creates or replaces the file, and must not change the system. It returns nil if IsEmpty is true, and there
	// is no earlier file.
	Save func(ctx context.Context, settings *config.Settings, path string, origin AccountsOrigin) (*AccountsFile, error)
	// Verify checks that the file is intact, and that the settings can decrypt it. It needs no server.
	Verify func(settings *config.Settings, path string) (*AccountsFile, error)
	// Restore merges the file into PostgreSQL, after the events have been written. It can be called again. The notes
	// are sentences for the operator.
	Restore func(ctx context.Context, system BackupSystem, path string) (notes []string, err error)
}

// AccountsFile describes a file of accounts.
type AccountsFile struct {
	Path  string `json:"path"`
	Users int64  `json:"users"`
	// Origin is zero in a file of the release 0.2.0.
	Origin AccountsOrigin `json:"-"`
}

// AccountsOrigin identifies the increment after which an accounts file was written.
type AccountsOrigin struct {
	// TopicID is the ID of the events topic of AccountsBackup.Log, in hexadecimal.
	TopicID string
	// Taken is when the increment began.
	Taken time.Time
}

// AccountsBackup returns the functions that save and restore the accounts, or nil if the program has none.
func (p *Program) AccountsBackup() *AccountsBackup {
	return p.firstFeature(func(f *Feature) bool { return f.Recovery.AccountsBackup != nil }).Recovery.AccountsBackup
}
