package signature

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// RequestHeader is the HTTP header in which a gateway passes the authenticated principal to the servers behind it.
const RequestHeader = "Cqrs-Principal"

// signedRequest is the prefix of the signed bytes of a request. It separates requests from commands, which are signed
// with the same key.
const signedRequest = "cqrsflow request v1\n"

// SignRequest returns the value of [RequestHeader] for an HTTP request by p. The target is the path with its query, as
// in the request line. The signature expires at the given time, with microsecond precision. The roles are sorted and
// deduplicated. Errors wrap [event.ErrInvalid].
func (k *Keyring) SignRequest(p principal.Principal, method, target string, expires time.Time) (string, error) {
	p.Roles = slices.Compact(slices.Sorted(slices.Values(p.Roles)))
	if err := checkPrincipal(p); err != nil {
		return "", fmt.Errorf("sign a request: %w", err)
	}
	if expires.Unix() <= 0 {
		return "", fmt.Errorf("sign a request: %w: it needs an expiry time", event.ErrInvalid)
	}

	id, key := k.keys.Current()
	h := header{keyID: id, principal: p, expires: expires.UnixMicro()}
	h.mac = requestMAC(key, method, target, &h)
	return string(h.append(nil)), nil
}

// VerifyRequest verifies the value of [RequestHeader] for the given method and target, and returns the principal. An
// empty value yields the anonymous principal. The errors are the same as for [Keyring.Verify].
func (k *Keyring) VerifyRequest(value, method, target string, now time.Time) (principal.Principal, error) {
	if value == "" {
		return principal.Principal{}, nil
	}

	h, err := parse([]byte(value))
	if err != nil {
		return principal.Principal{}, err
	}

	key, ok := k.keys.Get(h.keyID)
	switch {
	case !ok:
		return principal.Principal{}, ErrUnknownKey
	case !hmac.Equal(h.mac, requestMAC(key, method, target, &h)): // in constant time
		return principal.Principal{}, ErrSignature
	case now.UnixMicro() > h.expires:
		return principal.Principal{}, ErrExpired
	}

	return h.principal, nil
}

func requestMAC(key []byte, method, target string, h *header) []byte {
	var buf [1024]byte // most requests fit
	b := append(buf[:0], signedRequest...)
	b = appendText(b, h.keyID)
	b = binary.BigEndian.AppendUint64(b, uint64(h.expires))
	b = appendPrincipal(b, &h.principal)
	b = appendText(b, method)
	b = appendText(b, target)
	sum := hmac.New(sha256.New, key)
	sum.Write(b)
	return sum.Sum(nil)
}
