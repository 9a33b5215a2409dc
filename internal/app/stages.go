package app

import (
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// stages are what commands and queries from the application's code need. A running process has them, and so does the
// command line (see AsCommandLine).
type stages struct {
	program *program.Program
	senders producerserver.Senders
	queries func() (*queryserver.Service, error)
	guard   *access.Guard
	// cipher decrypts the history from which outcomes are completed. It may be nil.
	cipher personal.Cipher
	// database returns the database that queries read.
	database func() (pg.DB, error)
	// customPool returns the pool for the application's code.
	customPool func() (*pgxpool.Pool, error)
}
