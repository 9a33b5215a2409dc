package principal

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Signer signs commands as one principal, usually a service. It is immutable and safe for concurrent use.
type Signer struct {
	// Keys sign. Required.
	Keys *Keyring
	// As is the principal that commands are signed as.
	As Principal
	// Valid is how long a signature is valid; DefaultValid if zero.
	Valid time.Duration
	// Clock returns the current time; time.Now if nil. It must not be behind the brokers' clocks by more than Valid.
	Clock func() time.Time
}

// DefaultValid is how long a signature is valid by default. A command can wait for a minute before it is sent, and the
// client tries to deliver it for half a minute. After that, a copy of the record proves nothing.
const DefaultValid = 5 * time.Minute

// Sign sets c.Auth to the signature of the command. The command, including its ID, and its body must be exactly as they
// will be published. A nil Signer does nothing. Errors wrap event.ErrInvalid.
func (s *Signer) Sign(c *event.Command, contentType string, body []byte) error {
	if s == nil {
		return nil
	}

	valid, clock := s.Valid, s.Clock
	if valid == 0 {
		valid = DefaultValid
	}
	if clock == nil {
		clock = time.Now
	}

	m := MessageOf(c, contentType, body)
	auth, err := s.Keys.Sign(s.As, &m, clock().Add(valid))
	if err != nil {
		return err
	}

	c.Auth = string(auth)
	return nil
}
