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
