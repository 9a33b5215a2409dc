package principal

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// The reasons why a header is refused. All of them wrap event.ErrInvalid. A header that cannot be parsed is
// event.ErrMalformed.
var (
	// ErrSignature: the header was not signed for this command, or not with the key that it names.
	ErrSignature = fmt.Errorf("%w: the signature in cqrs-auth does not match this command", event.ErrInvalid)
	// ErrUnknownKey: the header names a key that is not, or no longer, configured.
	ErrUnknownKey = fmt.Errorf("%w: the key named in cqrs-auth is not configured", event.ErrInvalid)
	// ErrExpired: the command was received after the header had expired.
	ErrExpired = fmt.Errorf("%w: cqrs-auth has expired", event.ErrInvalid)
)

// Keyring signs and verifies principals. It is immutable and safe for concurrent use.
type Keyring struct {
	keys secret.Keys
}

// newKeyring returns a Keyring that signs with the current key and verifies with all of them. It derives its own keys
// from them, so the same configured keys can serve other purposes. Without any key it returns event.ErrConfig.
func newKeyring(keys secret.Keys) (*Keyring, error) {
	if keys.Empty() {
		return nil, fmt.Errorf("%w: no key to sign principals with", event.ErrConfig)
	}

	return &Keyring{keys: keys.Derive("principal")}, nil
}

// Unkeyed returns a Keyring whose key is no secret, for systems that enforce no policies and have no keys. It records
// who has sent a command, but proves nothing.
func Unkeyed() *Keyring {
	k, err := ParseKeyring("none:" + base64.StdEncoding.EncodeToString([]byte("this key is public and proves nothing")))
	if err != nil {
		panic(err) // the key is a constant
	}

	return k
}

// ParseKeyring returns the Keyring for the setting principal.keys, such as "2026-12:BASE64,2026-06:BASE64". The command
// `cqrsflow keys` generates a key. Errors wrap event.ErrConfig and never contain a key.
func ParseKeyring(text string) (*Keyring, error) {
	keys, err := secret.ParseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrConfig, err)
	}

	return newKeyring(keys)
}

// Sign returns the value of cqrs-auth for a command m by p. The signature is valid until expires, to the microsecond.
// Roles are sorted and deduplicated. Errors wrap event.ErrInvalid.
func (k *Keyring) Sign(p Principal, m *Message, expires time.Time) ([]byte, error) {
	p.Roles = slices.Compact(slices.Sorted(slices.Values(p.Roles)))
	if err := p.check(); err != nil {
		return nil, fmt.Errorf("sign a principal: %w", err)
	}
	if expires.Unix() <= 0 {
		return nil, fmt.Errorf("sign a principal: %w: it needs an expiry time", event.ErrInvalid)
	}

	id, key := k.keys.Current()
	h := header{keyID: id, principal: p, expires: expires.UnixMicro()}
	h.mac = mac(key, m, &h)
	return h.append(nil), nil
}

// Verify parses the value of cqrs-auth and returns the principal that signed m. An empty header is the anonymous
// principal.
//
// The time now is when the command was received. Pass the time at which the broker appended the record, and commands
// stay valid however long they wait in a backlog; with the current time they would expire there.
//
// Errors wrap event.ErrMalformed, or are ErrSignature, ErrUnknownKey or ErrExpired. The principal is then anonymous.
func (k *Keyring) Verify(value []byte, m *Message, now time.Time) (Principal, error) {
	if len(value) == 0 {
		return Principal{}, nil
	}

	h, err := parse(value)
	if err != nil {
		return Principal{}, err
	}

	key, ok := k.keys.Get(h.keyID)
	switch {
	case !ok:
		return Principal{}, ErrUnknownKey
	case !hmac.Equal(h.mac, mac(key, m, &h)): // in constant time
		return Principal{}, ErrSignature
	case now.UnixMicro() > h.expires:
		return Principal{}, ErrExpired
	}

	return h.principal, nil
}

// buffers has memory for signed messages. The hash would move it to the heap each time.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

func mac(key []byte, m *Message, h *header) []byte {
	buf := buffers.Get().(*[]byte)
	defer buffers.Put(buf)
	*buf = appendSigned((*buf)[:0], m, &h.principal, h.keyID, h.expires)
	sum := hmac.New(sha256.New, key)
	sum.Write(*buf)
	return sum.Sum(nil)
}
