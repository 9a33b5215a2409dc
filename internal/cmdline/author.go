package cmdline

import (
	"context"
	"fmt"
	"os"
	"os/user"

	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// LocalUser returns the name of the operating system's user. It is the default author in a local `cqrsflow dev`.
func LocalUser() string {
	if current, err := user.Current(); err == nil && current.Username != "" {
		return current.Username
	}

	return fmt.Sprintf("uid %d", os.Getuid())
}

// WithAuthor returns the context for a subcommand that changes a system directly, without one of its processes.
func WithAuthor(ctx context.Context, verb jobs.Verb, by string) (context.Context, error) {
	if by == "" {
		return nil, UsageErrorf("%s is recorded with its author; give your name with %s", verb, config.Name("by"))
	}

	action := jobs.Action{Verb: verb, Author: jobs.Author{Claimed: by}}
	if err := action.Check(); err != nil {
		return nil, UsageError{Err: err}
	}

	return jobs.WithAuthor(ctx, action.Author), nil
}

// Record records the action of a subcommand that changes a system directly. Call it after the checks, and before the
// first change. The details are kept forever, so they must not contain personal data.
func Record(ctx context.Context, settings *config.Settings, verb jobs.Verb, details string) error {
	ctx, err := WithAuthor(ctx, verb, settings.Operator.By)
	if err != nil {
		return err
	}

	if err := settings.RequireKeys(string(verb), "kafka.brokers"); err != nil {
		return UsageError{Err: err}
	}

	options, err := settings.Kafka.Options()
	if err != nil {
		return err
	}

	action := jobs.Action{Verb: verb, Details: details}
	_, err = operations.New(nil, options, settings.General.Prefix).Append(ctx, jobs.Operation{Action: action})
	return err
}

// UserAPI returns a client for the HTTP API that acts as a user: with the setting user_token, or else with the login
// for the configured server. It reports false if there is neither.
func UserAPI(env *Env, s *config.Settings) (_ Client, isUser bool) {
	client := Client{Base: s.Client.Server, setting: "server", token: s.Operator.UserToken, tokenSetting: "user_token"}
	if s.Source("by") != config.FromDev {
		client.by = s.Operator.By
	}
	if client.token != "" {
		return client, true
	}

	login, err := LoginFor(env, s.Client.Server)
	client.login = login
	return client, err == nil && login.Exists()
}
