package config

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/internal/access/signature"
)

// DevTrustedTopics is the default of Principals.TrustedTopics in `cqrsflow dev`, if its Kafka listens on a loopback
// address.
const DevTrustedTopics = "*;service=dev;roles=admin;tenant=*"

// Keyring returns the keys that sign and verify principals, or nil if none are set. Errors wrap event.ErrConfig and do
// not reveal keys.
func (p *Principals) Keyring() (*signature.Keyring, error) {
	if p.Keys == "" {
		return nil, nil
	}

	keys, err := signature.ParseKeyring(p.Keys)
	if err != nil {
		return nil, fmt.Errorf("principal.keys: %w", err)
	}

	return keys, nil
}

// Services returns the keys of other services. Errors wrap event.ErrConfig and do not reveal keys.
func (p *Principals) Services() (signature.Services, error) {
	system, err := p.Keyring()
	if err != nil {
		return signature.Services{}, err
	}

	services, err := signature.ParseServices(p.ServiceKeys, system)
	if err != nil {
		return signature.Services{}, fmt.Errorf("principal.service_keys: %w", err)
	}

	return services, nil
}

// Trusted returns the commands topics whose unsigned records belong to a service. Errors wrap event.ErrConfig.
func (p *Principals) Trusted() (signature.TrustedTopics, error) {
	trusted, err := signature.ParseTrustedTopics(p.TrustedTopics)
	if err != nil {
		return signature.TrustedTopics{}, fmt.Errorf("principal.trusted_topics: %w", err)
	}

	return trusted, nil
}
