package signature

import (
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Signer signs commands as one principal, usually a service. It is immutable and safe for concurrent use.
type Signer struct {
	// Keys provides the signing key. Required.
	Keys *Keyring
	// Prefix is the prefix of the topics to which the commands are published. The default is topology.DefaultPrefix.
	Prefix string
	// As is the principal that commands are signed as.
	As principal.Principal
	// Valid is how long a signature remains valid. The default is DefaultValid.
	Valid time.Duration
	// Clock returns the current time. The default is time.Now. The clock must not be behind the brokers' clocks by more
	// than Valid.
	Clock func() time.Time
}

// DefaultValid is the default lifetime of a signature. It allows for a command that waits up to a minute before it is
// sent, and for the Kafka client's 30 seconds of delivery attempts. After the signature expires, a copy of the record
// is useless to an attacker.
const DefaultValid = 5 * time.Minute

// Sign sets c.Auth to the signature of the command. The command, including its ID and its aggregate type, and its body
// must be exactly as they will be published. A nil Signer does nothing. Errors wrap event.ErrInvalid.
func (s *Signer) Sign(c *wire.Command, contentType string, body []byte) error {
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

	m := MessageOf(wire.CommandsTopic(s.Prefix, c.Address().Log()), c, contentType, body)
	auth, err := s.Keys.Sign(s.As, &m, clock().Add(valid))
	if err != nil {
		return err
	}

	c.Auth = string(auth)
	return nil
}

// SignedAt returns the time at which a verified command was signed, by the signer's clock. The header of a Keyring
// contains only the expiry time, so the result is too late if the signature is valid for longer than [DefaultValid].
func SignedAt(c *wire.Command) time.Time {
	if HasServiceKey(c) {
		return timeField(c.Auth, ";signed=")
	}

	return timeField(c.Auth, ";expires=").Add(-DefaultValid)
}

// timeField returns a time from a verified header, without the cost of parsing the other fields.
func timeField(auth, prefix string) time.Time {
	_, rest, _ := strings.Cut(auth, prefix)
	text, _, _ := strings.Cut(rest, ";")
	micros, _ := strconv.ParseInt(text, 10, 64) // the verification has parsed it already
	return time.UnixMicro(micros)
}
