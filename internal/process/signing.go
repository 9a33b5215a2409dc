package process

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Authorization contains what proves who has sent a command, and what decides whether they may.
type Authorization struct {
	// Keys sign and verify principals. The field is nil if no keys are configured.
	Keys *signature.Keyring
	// CommandKeys sign and verify commands. The field equals Keys, but is signature.Unkeyed if policies are off and no
	// keys are configured.
	CommandKeys *signature.Keyring
	// Policies authorize requests. The field is nil if policies are turned off.
	Policies *policy.Engine
	// Guard checks the permissions of callers with these policies.
	Guard *access.Guard
}

// Signer returns a signer that signs commands as a principal. It returns nil if there are no keys, which happens only
// in roles that do not need keys.
func (e *Env) Signer(as principal.Principal) *signature.Signer {
	return e.SignerWith(e.CommandKeys, as)
}

// SignerWith is like Env.Signer for the given keys.
func (h *Host) SignerWith(keys *signature.Keyring, as principal.Principal) *signature.Signer {
	if keys == nil {
		return nil
	}

	return &signature.Signer{
		Keys:   keys,
		Prefix: h.Settings.General.Prefix,
		As:     as,
		Valid:  h.SignatureValidity(),
		Clock:  kafkaclient.Now,
	}
}

// devSignatureValidity is how long signatures are valid in `cqrsflow dev`. A signature's expiry is normally checked
// against the time at which Kafka received the command. The embedded Kafka does not record that time, so with the
// normal validity, a waiting command would expire while `cqrsflow dev` is stopped.
const devSignatureValidity = 24 * time.Hour

// SignatureValidity returns how long the signatures of this process are valid.
func (h *Host) SignatureValidity() time.Duration {
	if h.Local {
		return devSignatureValidity
	}

	return signature.DefaultValid
}
