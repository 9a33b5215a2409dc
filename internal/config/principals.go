package config

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Keyring returns the keys that sign and verify principals, or nil if none are set. Errors wrap event.ErrConfig and do
// not reveal keys.
func (p *Principals) Keyring() (*principal.Keyring, error) {
	if p.Keys == "" {
		return nil, nil
	}

	keys, err := principal.ParseKeyring(p.Keys)
	if err != nil {
		return nil, fmt.Errorf("principal.keys: %w", err)
	}

	return keys, nil
}

// Signer returns a signer for a service such as "cli". If no keys are set, it returns a nil signer, which signs
// nothing.
func (p *Principals) Signer(service string) (*principal.Signer, error) {
	keys, err := p.Keyring()
	if keys == nil || err != nil {
		return nil, err
	}

	return &principal.Signer{
		Keys:  keys,
		As:    principal.Principal{Kind: principal.Service, ID: service},
		Clock: kafkaclient.Now,
	}, nil
}
