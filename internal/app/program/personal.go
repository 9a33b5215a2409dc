package program

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// vaultHooks returns the hooks of the feature that encrypts personal data. They are nil if there is no such feature.
func (p *Program) vaultHooks() VaultHooks {
	return p.firstFeature(func(f *Feature) bool { return f.Vault.Cipher != nil }).Vault
}

// HasCipher reports whether the program has the feature that encrypts personal data.
func (p *Program) HasCipher() bool { return p.vaultHooks().Cipher != nil }

// HasPersonalFields reports whether an aggregate of the program has personal fields.
func (p *Program) HasPersonalFields() bool {
	return slices.ContainsFunc(p.Types, func(typ *aggregates.Type) bool { return typ.Personal })
}

// checkCipher returns an error if personal fields would be written to the log as clear text.
func (p *Program) checkCipher() error {
	for _, typ := range p.Types {
		if typ.Personal && !p.HasCipher() {
			return fmt.Errorf("%w: the aggregate %q has fields with the option (cqrsflow.v1.personal): add "+
				"personaldata.Part() to the parts of the program", event.ErrConfig, typ.Name)
		}
	}

	return nil
}

// OpenCipher returns the cipher of personal data for a subcommand that reads or writes events without a running
// process. The cipher is nil if the program has no such feature. Unless there is an error, the caller must call
// release.
func (p *Program) OpenCipher(settings *config.Settings) (cipher personal.Cipher, release func(), err error) {
	if !p.HasCipher() {
		return nil, func() {}, nil
	}

	return p.vaultHooks().Cipher(settings)
}

// OpenCipherIfConfigured is like OpenCipher, for a subcommand that may meet no encrypted event. If the settings lack
// PostgreSQL or the wrapping keys, the methods of the cipher return that error.
func (p *Program) OpenCipherIfConfigured(settings *config.Settings) (cipher personal.Cipher, release func()) {
	cipher, release, err := p.OpenCipher(settings)
	if err != nil {
		return unconfiguredCipher{err: err}, func() {}
	}

	return cipher, release
}

// unconfiguredCipher is a cipher that could not be opened.
type unconfiguredCipher struct{ err error }

func (c unconfiguredCipher) Encrypt(*event.Envelope, *personal.Marks) ([]byte, []personal.Key, error) {
	return nil, nil, c.err
}

func (c unconfiguredCipher) StoreKeys(context.Context, []personal.Key) error { return c.err }

func (c unconfiguredCipher) Decrypt(context.Context, personal.Purpose, []*event.Envelope) ([]*event.Envelope, error) {
	return nil, c.err
}

func (c unconfiguredCipher) Secret(context.Context, []byte) (secret.Bytes, error) {
	return secret.Bytes{}, c.err
}
