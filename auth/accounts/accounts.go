// Package accounts adds user authentication to an application. In the "identity" role, users register, log in with a
// password and a second factor (MFA, by TOTP), and receive sessions and JWTs that carry their roles. Failed attempts
// are tracked and throttled, and users can be erased (GDPR).
//
// The package also adds the subcommand `user`, and the aggregate "user", whose events let reactors follow
// registrations, role changes and erasures. See https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/accounts.md.
//
// Omit this package if another system authenticates requests: see package oidc and [cqrsflow.Config.Authenticate].
package accounts

import (
	_ "embed"
	"path/filepath"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/erasures"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/user"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

//go:embed identity.cedar
var policies []byte

const (
	// role is the name of the process role that serves accounts.
	role = identity.Backend

	// The key directory and the key file are named after the settings that use them.
	tokenKeysDir = "token-keys"
	keysFile     = "identity-keys"
)

// Part adds the accounts feature, with the default configuration.
func Part() cqrsflow.Part { return Config{}.Part() }

// Part is like the function [Part], but uses this configuration.
func (c Config) Part() cqrsflow.Part {
	return program.FeaturePart(program.Feature{
		Name: "accounts",
		Settings: config.Section{
			Title:  "Accounts",
			Struct: c,
			About: "The role 'identity' (accounts.Part), where users log in: docs/guides/accounts.md. 'cqrsflow dev' " +
				"creates the keys in its data directory and writes mails to its outbox.",
		},
		Roles: []config.Role{
			{Name: role, RequiredKeys: []string{"kafka.brokers", "postgres.url"}, Public: true, Signs: true},
		},
		Check:      checkSettings,
		CheckFiles: checkFiles,
		Closed:     []*aggregates.Type{aggregates.MustTypeOf(user.Aggregate)},
		Consumers: func(_ *program.Program, s *config.Settings) []consumerserver.Definition {
			return []consumerserver.Definition{
				{
					Projection:   erasures.Projection(pg.Names{Prefix: s.General.Prefix}),
					Kind:         consumerinfo.Projection,
					Unverifiable: true,
				},
			}
		},
		Policies:  []policy.Source{{Name: "identity.cedar", Text: policies}},
		Endpoints: identity.Endpoints(),
		Open:      open,
		CommandLine: program.CommandLineHooks{
			Commands:      subcommands,
			ClientSecrets: map[string]string{keysSetting: keysFile},
			Keys:          createKeys,
			Doctor:        doctor,
		},
		Recovery: program.RecoveryHooks{
			AccountsBackup: &program.AccountsBackup{
				Log:     user.Name,
				IsEmpty: hasNoAccounts,
				Save:    saveAccounts,
				Verify:  verifyAccounts,
				Restore: restoreAccounts,
			},
			DatabaseLost: accountdb.MarkRestored,
		},
	})
}

// subcommands implements program.CommandLineHooks.Commands.
func subcommands(prog *program.Program) []program.Command {
	return []program.Command{
		{
			Name:    "user",
			Group:   "Security",
			Help:    "Manage users: create, import, list, lock, erase and restore them, and set their roles.",
			Grammar: new(newUserCmd(prog)),
		},
		{
			Name:    "login",
			Group:   "Security",
			Help:    "Log in, so that jobs, operations, consumer and projection act as your user.",
			Grammar: &loginCmd{loginFlags: newLoginFlags()},
		},
		{
			Name:    "logout",
			Group:   "Security",
			Help:    "End the session that login has begun.",
			Grammar: &logoutCmd{newLoginFlags()},
		},
	}
}

// createKeys creates the keys of the "identity" role in dir, and returns their paths. The argument id becomes the ID of
// each new key.
func createKeys(dir, id string) ([]string, error) {
	tokens := filepath.Join(dir, tokenKeysDir)
	if err := token.EnsureKey(tokens, id); err != nil {
		return nil, err
	}

	paths, err := program.MakeKey(dir, keysFile, id)
	return append(paths, tokens), err
}
