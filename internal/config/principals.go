package config

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/event/principal"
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

// Services returns the keys of other services. Errors wrap event.ErrConfig and do not reveal keys.
func (p *Principals) Services() (principal.Services, error) {
	system, err := p.Keyring()
	if err != nil {
		return principal.Services{}, err
	}

	services, err := principal.ParseServices(p.ServiceKeys, system)
	if err != nil {
		return principal.Services{}, fmt.Errorf("principal.service_keys: %w", err)
	}

	return services, nil
}
