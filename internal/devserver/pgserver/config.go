package pgserver

import (
	"errors"
	"log/slog"
)

// MinVersion is the oldest major version of PostgreSQL that Start uses.
const MinVersion = 15

// Names of the superuser and the database in the server's URL.
const (
	userName     = "cqrsflow"
	databaseName = "cqrsflow"
)

var (
	// ErrNoBinaries is wrapped by Start's error if there is no usable PostgreSQL on this machine and it could not be
	// downloaded. The message explains what was tried, what to install, and which setting to use instead.
	ErrNoBinaries = errors.New("no PostgreSQL server found")

	// ErrOtherVersion is wrapped by Start's error if the data directory was created by a major version of PostgreSQL
	// that is no longer available.
	ErrOtherVersion = errors.New("the data directory belongs to another version of PostgreSQL")
)

// Config configures Start.
type Config struct {
	// DataDir is the directory of the database and the server's log. It is created with mode 0700 if it does not exist.
	// It can be anywhere, even where the server's own user has no access. Only one process can use it at a time.
	// Required.
	DataDir string
	// Binaries is a directory with initdb and postgres, or its parent. If it is empty, Start searches for a local
	// installation, and downloads one if there is none.
	Binaries string
	// CacheDir is the directory for downloaded binaries, and for the template of new clusters. The default is the
	// user's cache directory, or /var/cache/cqrsflow for root, whose own cache the server's user could not access.
	CacheDir string
	// Disposable makes the server faster, for tests. Its data still survives the crash of any process, but a crash of
	// the machine can corrupt the data.
	Disposable bool
	// Logger receives messages about the server; nil means slog.Default(). The server's own log is the file
	// postgres.log in DataDir.
	Logger *slog.Logger
}
