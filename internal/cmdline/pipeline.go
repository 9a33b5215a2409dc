package cmdline

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// Pipeline is a client for the API for operators, on either port. Paths are relative to operator.Prefix, such as
// /jobs.
type Pipeline struct {
	Client
	// IsUser is true if the client calls the public port as a user.
	IsUser   bool
	Settings *config.Settings
}

// Pipeline returns a client that acts as a user if UserAPI has one, and otherwise a client for the operations port.
// The process behind that port must have access to the consumer's state, as a process with the role api always has.
// subcommandName is used in error messages.
func (f *OpsFlags) Pipeline(env *Env, subcommandName string) (Pipeline, error) {
	settings, err := f.Settings.Load(env, false)
	if err != nil {
		return Pipeline{}, err
	}

	required := []string{"ops.url", "token"}
	if _, isUser := userPipeline(env, settings); isUser {
		required = []string{"server"}
	}

	if settings, err = f.Settings.Find(env, subcommandName, required...); err != nil {
		return Pipeline{}, err
	}

	client, isUser := userPipeline(env, settings) // Find may have added the server of a running dev.
	if !isUser {
		client = Ops(settings)
	}

	client.Base = strings.TrimRight(client.Base, "/") + operator.Prefix
	return Pipeline{Client: client, IsUser: isUser, Settings: settings}, nil
}

// Change requests a verb for one consumer, such as "pause". Send describes the result parameter and the errors.
func (p Pipeline) Change(ctx context.Context, consumer, verb string, query url.Values, result any) error {
	return p.Call(ctx, http.MethodPost, operator.ConsumerPath(consumer, verb), query, nil, result)
}

// userPipeline is like UserAPI, unless ops.url has a higher precedence than server. For example, a flag may name
// another system than the environment does.
func userPipeline(env *Env, settings *config.Settings) (_ Client, isUser bool) {
	client, isUser := UserAPI(env, settings)
	return client, isUser && settings.Source("server") >= settings.Source("ops.url")
}
