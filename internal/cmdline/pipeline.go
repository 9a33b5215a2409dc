package cmdline

import "github.com/cqrsflow/cqrsflow/internal/config"

// Pipeline is an operatorapi.Client, for either port.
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

	return Pipeline{Client: client, IsUser: isUser, Settings: settings}, nil
}

// userPipeline is like UserAPI, unless ops.url has a higher precedence than server. For example, a flag may name
// another system than the environment does.
func userPipeline(env *Env, settings *config.Settings) (_ Client, isUser bool) {
	client, isUser := UserAPI(env, settings)
	return client, isUser && settings.Source("server") >= settings.Source("ops.url")
}
