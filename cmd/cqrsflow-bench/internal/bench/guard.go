package bench

import (
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// guard makes the processor verify the signature of each command and evaluate the policies before it decides the
// command.
type guard struct {
	keys     *signature.Keyring
	signer   *signature.Signer
	policies *policy.Engine
}

// enableGuard turns on the signing of commands and the checks.
func (t *traffic) enableGuard() error {
	g := &guard{}
	var err error
	if g.keys, err = signature.ParseKeyring(secret.GenerateText("bench")); err != nil {
		return err
	}

	g.signer = &signature.Signer{
		Keys:   g.keys,
		Prefix: t.prefix,
		As:     principal.Principal{Kind: principal.User, ID: "bench", Session: "bench", Roles: []string{"admin"}},
	}
	vocabulary, err := program.Vocabulary(&program.Catalog{Types: []*aggregates.Type{t.typ}})
	if err != nil {
		return err
	}

	if g.policies, err = policy.New(policy.Config{Vocabulary: vocabulary, Logger: t.Logger}); err != nil {
		return err
	}

	t.guard = g
	return nil
}

// configure adds the checks to the configuration of a processor. A nil guard does nothing.
func (g *guard) configure(c *producerserver.ProcessorConfig) {
	if g == nil {
		return
	}

	c.Principals = g.keys
	c.Authorize = producerserver.Authorizer{Policies: g.policies}
}
