package program

import (
	"context"
	"net/http"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// Services are the running stages of a process, as features use them. The fields do not change.
type Services struct {
	*process.Env
	Program *Program
	App     Application

	// Senders send commands to the write side.
	Senders producerserver.Senders
	// Consumers manages the consumers. Its Store is nil unless the process has the role "api" or "project".
	Consumers *consumerserver.Groups
	// Effects are those of Program.Effects, with the subscribers as this process runs them.
	Effects []consumerinfo.Effects
	// Queries returns the read side. It fails unless the process has the role "api" or "project".
	Queries func() (*queryserver.Service, error)
	// Vault is nil unless the program has the feature for personal data, and a role of the process reads events.
	Vault Vault
	// Searcher is nil in a process without a search server.
	Searcher reads.Searcher

	PublicPort
}

// PublicPort contains what the handlers on the public port share.
type PublicPort struct {
	// Authenticator identifies callers. It is nil in a process without a public role.
	Authenticator authn.Authenticator
	// Verifiers and Login are the parts of the Authenticator. Login is the application's function, and may be nil.
	Verifiers []authn.Verifier
	Login     func(*http.Request) (principal.Principal, error)
	// Streams are the open live queries.
	Streams *sse.Streams
	// AwaitRequests waits until the public port has finished its last request. Call it while the process is stopping.
	AwaitRequests func()
}

// Authenticate is the Authenticator as an api.Authenticate.
func (p PublicPort) Authenticate(r *http.Request) (context.Context, error) {
	caller, err := p.Authenticator.Authenticate(r.Context(), r)
	return principal.NewContext(r.Context(), caller.Principal), err
}

// Application is the whole application, which is still starting when a feature receives it.
type Application interface {
	// ServeHTTP serves a request as the public port does.
	http.Handler
	// AwaitStart waits until the application accepts commands and queries. A component that calls the application's
	// code can otherwise run while the rest of the start still waits for a server.
	AwaitStart(context.Context) error
	// Ready waits until the process is ready.
	Ready(context.Context) error
	// AsApplication returns a context for code that works for the application itself, such as a subscriber. The context
	// contains the application, and acts as "service:app".
	AsApplication(context.Context) context.Context
}

// GoWhenReady runs background work once the process is ready, with a context of Application.AsApplication. The work is
// stopped before the roles, so that it can send commands until it has ended. run may return early.
func (s *Services) GoWhenReady(name string, run func(context.Context)) {
	s.Group.Task(lifecycle.Intake, name, func(ctx context.Context) error {
		if err := s.App.Ready(ctx); err != nil {
			return err
		}

		run(s.App.AsApplication(ctx))
		return nil
	})
}
