package personal

import "context"

// Vault is the store of data keys, as the command processor needs it: a Cipher that also knows what has been erased.
// It is safe for concurrent use.
type Vault interface {
	Cipher
	// LostErasures returns the erasures whose Forgotten events a restore or a recovery has removed from the log.
	LostErasures(context.Context) (Erasures, error)
	// FindErasures returns the erasures that concern the subjects of new keys.
	FindErasures(context.Context, []Key) (Erasures, error)
	// HasLiveKeys reports whether the events before that of a new key have unerased data of the key's subject in the
	// key's stream.
	HasLiveKeys(context.Context, *Key) (bool, error)
}
