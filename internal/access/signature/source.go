package signature

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// SourceHeader is the HTTP header in which a gateway passes the client's address to the servers behind it.
const SourceHeader = "Cqrs-Source"

// signedSource is the prefix of the signed bytes of a client address.
const signedSource = "cqrsflow source v1\n"

// SignSource returns the value of [SourceHeader] for an HTTP request from the given client address. The target is the
// path with its query, as in the request line. The signature expires at the given time, in whole seconds.
func (k *Keyring) SignSource(from netip.Addr, method, target string, expires time.Time) string {
	id, key := k.keys.Current()
	fields := version + ";key=" + id + ";from=" + from.String() + ";expires=" + strconv.FormatInt(expires.Unix(), 10)
	return fields + ";mac=" + base64.RawURLEncoding.EncodeToString(sourceMAC(key, fields, method, target))
}

// VerifySource verifies the value of [SourceHeader] for the given method and target, and returns the client's address.
// The errors are the same as for [Keyring.Verify].
func (k *Keyring) VerifySource(value, method, target string, now time.Time) (netip.Addr, error) {
	fields, mac, signed := strings.Cut(value, ";mac=")
	parts := strings.Split(fields, ";")
	if !signed || len(value) > MaxHeader || len(parts) != 4 || parts[0] != version {
		return malformedSource()
	}

	id, hasKey := strings.CutPrefix(parts[1], "key=")
	from, hasFrom := strings.CutPrefix(parts[2], "from=")
	until, hasUntil := strings.CutPrefix(parts[3], "expires=")
	addr, addrErr := netip.ParseAddr(from)
	expires, expiresErr := strconv.ParseInt(until, 10, 64)
	givenMAC, macErr := base64.RawURLEncoding.Strict().DecodeString(mac)
	if !hasKey || !hasFrom || !hasUntil || addrErr != nil || expiresErr != nil || macErr != nil {
		return malformedSource()
	}

	key, ok := k.keys.Get(id)
	switch {
	case !ok:
		return netip.Addr{}, ErrUnknownKey
	case !hmac.Equal(givenMAC, sourceMAC(key, fields, method, target)): // in constant time
		return netip.Addr{}, ErrSignature
	case now.Unix() > expires:
		return netip.Addr{}, ErrExpired
	}

	return addr, nil
}

func malformedSource() (netip.Addr, error) {
	return netip.Addr{}, fmt.Errorf("%w: the header %s is not v1;key=…;from=…;expires=…;mac=…",
		event.ErrMalformed, SourceHeader)
}

// sourceMAC returns the HMAC of everything before ";mac=", the method and the target, each preceded by its length.
func sourceMAC(key []byte, fields, method, target string) []byte {
	sum := hmac.New(sha256.New, key)
	sum.Write([]byte(signedSource))
	for _, s := range []string{fields, method, target} {
		sum.Write(binary.BigEndian.AppendUint32(nil, uint32(len(s))))
		sum.Write([]byte(s))
	}

	return sum.Sum(nil)
}
