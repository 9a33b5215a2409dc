package accounts

import (
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// openRemoteKeys returns the public keys that the role "identity" serves at a URL.
func openRemoteKeys(env *process.Env, url string) (*token.Remote, error) {
	remote, err := token.NewRemote(token.RemoteConfig{URL: url, ProofKeys: proofKeys(env.Settings)})
	if errors.Is(err, token.ErrPlainHTTP) {
		err = fmt.Errorf("%w; or give all roles the same %s, with which the role identity signs its response",
			err, env.Settings.Name("principal.keys"))
	}
	if err != nil {
		return nil, env.Settings.InvalidValue("identity.jwks_url", err)
	}

	env.Group.Go(lifecycle.Last, "token keys", remote.AwaitProof)
	env.Ops.Register("token-keys", remote.Ready)
	return remote, nil
}

// proofKeys returns principal.keys, which all roles share. The result is empty if they are not set.
func proofKeys(settings *config.Settings) secret.Keys {
	keys, _ := secret.ParseKeys(settings.Principals.Keys) // Invalid keys fail the start where commands are signed.
	return keys
}
