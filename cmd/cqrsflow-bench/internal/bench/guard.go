package bench

import (
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
	"github.com/cqrsflow/cqrsflow/producer/processor"
)

// guard makes the processor check users' commands before it decides them: it verifies the signature, and evaluates the
// policies.
type guard struct {
	keys     *principal.Keyring
	signer   *principal.Signer
	policies *policy.Engine
}

// guarded turns on the signing of commands and the checks.
func (t *traffic) guarded() error {
	g := &guard{}
	var err error
	if g.keys, err = principal.ParseKeyring(secret.GenerateText("bench")); err != nil {
		return err
	}

	g.signer = &principal.Signer{
		Keys: g.keys,
		As:   principal.Principal{Kind: principal.User, ID: "bench", Session: "bench", Roles: []string{"admin"}},
	}
	words, err := app.Vocabulary(&program.Set{Types: []*aggregates.Type{t.typ}})
	if err != nil {
		return err
	}

	if g.policies, err = policy.New(policy.Config{Vocabulary: words, Logger: t.Logger}); err != nil {
		return err
	}

	t.guard = g
	return nil
}

// on configures a processor with the checks. A nil guard does nothing.
func (g *guard) on(c *processor.Config) {
	if g == nil {
		return
	}

	c.Principals = g.keys
	c.Authorize = app.Authorizer{Policies: g.policies}
}
