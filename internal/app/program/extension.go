package program

import (
	"context"
	"net/http"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// Extension is what a feature adds to one process. Feature.Open returns it. The zero value adds nothing.
//
// The values are passed to the constructors of the stages. The functions are called in the order of their fields. If
// one of Connect, Serve and Front fails because a server is unavailable, it is called again until the time in the
// setting "start_wait" has passed. It must therefore start its goroutines and register its metrics last.
type Extension struct {
	// Verifier checks access tokens.
	Verifier authn.Verifier
	// Vault encrypts, decrypts and erases personal fields. It is not used before Connect has succeeded.
	Vault Vault
	// Experiments tells the role "command" which streams keep their variants.
	Experiments producerserver.Experiments
	// SchemaRegistry has the schemas of foreign topics.
	SchemaRegistry *serde.Client
	// Sinks contains the stores of those of Feature.Consumers that write elsewhere than to their tables, by name.
	Sinks map[string]consumerserver.Sink
	// Models are the feature's read models that its endpoints query.
	Models []readstore.Model
	// Notes are lines for the first screen of `cqrsflow dev`.
	Notes []string

	// Connect creates the feature's tables and topics. The topics of the logs exist by then, and no role is running.
	Connect func(context.Context) (notes []string, err error)
	// Searcher returns the replacement for PostgreSQL's full-text search. It receives the database of the read models.
	Searcher func(pg.DB) reads.Searcher
	// Serve starts the feature's work while the stages are running, and returns what the process must serve for it.
	Serve func(context.Context, *Services) (Served, error)
	// Front returns the handler of the public port, which passes requests on to the backends. Only one feature of a
	// program can have it, and the same holds for Searcher and Vault.
	Front func(services *Services, backends map[string]http.Handler) (http.Handler, error)
}

// Vault is the store of the keys of personal data.
type Vault interface {
	personal.Vault
	// EraseSubject erases the personal data of a subject in the streams that belong to no tenant. It checks no
	// permission, and needs the "api" role. After an error, the caller must try again.
	EraseSubject(ctx context.Context, services *Services, subject string) error
}

// Served is the result of Extension.Serve. The zero value adds nothing.
type Served struct {
	// API contains the additions to the HTTP API of the role "api".
	API api.Extensions
	// Backends serve the feature's endpoints that have a Backend, by its name.
	Backends map[string]http.Handler
	// OnOperationsPort contains handlers for the operations port, by their patterns.
	OnOperationsPort map[string]http.Handler
	// Consumers are the feature's consumers that have their own engine.
	Consumers consumerserver.Addition
	// Finish runs when all components are ready, while the process is already serving. An error stops the process.
	Finish func(context.Context) (notes []string, err error)
}

// Finishing is the name prefix of readiness checks that pass only after Served.Finish. The process does not wait for
// these checks before it calls that function.
const Finishing = "after the start: "
