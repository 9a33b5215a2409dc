package signature

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// The reasons why verification fails. Each wraps [event.ErrInvalid]. A header that cannot be parsed causes
// [event.ErrMalformed] instead.
var (
	// ErrSignature means that the header was not signed for this command, or not with the key that it names.
	ErrSignature = fmt.Errorf("%w: the signature in cqrs-auth does not match this command", event.ErrInvalid)
	// ErrUnknownKey means that the header names a key that is not configured.
	ErrUnknownKey = fmt.Errorf("%w: the key named in cqrs-auth is not configured", event.ErrInvalid)
	// ErrExpired means that the command was received after its signature had expired.
	ErrExpired = fmt.Errorf("%w: cqrs-auth has expired", event.ErrInvalid)
)

// Keyring signs and verifies principals. It signs with its first key and verifies with all of its keys, so keys can be
// rotated without downtime. Create it with [ParseKeyring]. It is immutable and safe for concurrent use.
type Keyring struct {
	keys secret.Keys
}

// keyPurpose separates the keys of a Keyring from other keys that are derived from the same configured keys.
const keyPurpose = "principal"

// newKeyring returns a Keyring with keys that are derived from the given keys, so that the configured keys can also
// serve other purposes. If there are no keys, the error wraps event.ErrConfig.
func newKeyring(keys secret.Keys) (*Keyring, error) {
	if keys.Empty() {
		return nil, fmt.Errorf("%w: no key to sign principals with", event.ErrConfig)
	}

	return &Keyring{keys: keys.Derive(keyPurpose)}, nil
}

// Unkeyed returns a Keyring with a publicly known key, for systems that have no keys and enforce no policies. Its
// signatures record the sender of a command, but anyone can forge them.
func Unkeyed() *Keyring {
	k, err := ParseKeyring("none:" + base64.StdEncoding.EncodeToString([]byte("this key is public and proves nothing")))
	if err != nil {
		panic(err) // the key is a constant
	}

	return k
}

// ParseKeyring returns the Keyring for a value of the setting principal.keys, such as "2026-12:BASE64,2026-06:BASE64".
// The current key comes first. The command `cqrsflow keys` generates a key. Errors wrap [event.ErrConfig] and never
// contain a key.
func ParseKeyring(text string) (*Keyring, error) {
	keys, err := secret.ParseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrConfig, err)
	}

	return newKeyring(keys)
}

// DeriveKey returns a key of 32 bytes for another purpose. It changes with the current key, and reveals nothing about
// that key.
func (k *Keyring) DeriveKey(purpose string) []byte {
	_, current := k.keys.Current()
	return secret.DeriveKey(current, purpose)
}

// successorPrefix begins the ID of a key that replaces the key whose fingerprint follows.
const successorPrefix = "after-"

// SuccessorID returns the ID with which a key declares that it replaces the key with a fingerprint.
func SuccessorID(fingerprint string) string { return successorPrefix + fingerprint }

// Fingerprints identifies the keys without revealing them. It includes the keys that they replace (see SuccessorID).
func (k *Keyring) Fingerprints() (fingerprints []string) {
	for _, id := range k.keys.IDs() {
		key, _ := k.keys.Get(id)
		fingerprints = append(fingerprints, fmt.Sprintf("%.5x", secret.DeriveKey(key, "fingerprint")))
		if replaced, isSuccessor := strings.CutPrefix(id, successorPrefix); isSuccessor {
			fingerprints = append(fingerprints, replaced)
		}
	}

	return fingerprints
}

// Sign returns the value of the header cqrs-auth for the command m, sent by p. The signature expires at the given time,
// with microsecond precision. The roles are sorted and deduplicated. Errors wrap [event.ErrInvalid].
//
// The principal can be anonymous only if the command is prepared. The signature then proves only the preparation.
func (k *Keyring) Sign(p principal.Principal, m *Message, expires time.Time) ([]byte, error) {
	p.Roles = slices.Compact(slices.Sorted(slices.Values(p.Roles)))
	if p.Kind == principal.Anonymous && m.Prepared != "" {
		p = principal.Principal{}
	} else if err := checkPrincipal(p); err != nil {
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

// Verify verifies the value of the header cqrs-auth for the command m, and returns the principal. An empty value yields
// the anonymous principal.
//
// The argument now should be the time at which the broker appended the record. With the current time, commands would
// expire while they wait in a backlog.
//
// The error is [ErrSignature], [ErrUnknownKey] or [ErrExpired], or wraps [event.ErrMalformed]. After an error, the
// returned principal is anonymous.
func (k *Keyring) Verify(value []byte, m *Message, now time.Time) (principal.Principal, error) {
	if len(value) == 0 {
		return principal.Principal{}, nil
	}

	h, err := parse(value)
	if err != nil {
		return principal.Principal{}, err
	}

	key, ok := k.keys.Get(h.keyID)
	switch {
	case !ok:
		return principal.Principal{}, ErrUnknownKey
	case !hmac.Equal(h.mac, mac(key, m, &h)): // in constant time
		return principal.Principal{}, ErrSignature
	case now.UnixMicro() > h.expires:
		return principal.Principal{}, ErrExpired
	}

	return h.principal, nil
}

// buffers is a pool of buffers for the input of the HMAC. A local buffer would escape to the heap on every call.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

func mac(key []byte, m *Message, h *header) []byte {
	buf := buffers.Get().(*[]byte)
	defer buffers.Put(buf)
	*buf = appendSigned((*buf)[:0], m, &h.principal, h.keyID, h.expires)
	sum := hmac.New(sha256.New, key)
	sum.Write(*buf)
	return sum.Sum(nil)
}
