package principal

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

// signedSource is the prefix of what is signed for an address.
const signedSource = "cqrsflow source v1\n"

// SignSource returns the value of SourceHeader for a request for method and target that came from the address from. The
// target is a path with its query as in the request line. The signature is valid until expires, in whole seconds.
func (k *Keyring) SignSource(from netip.Addr, method, target string, expires time.Time) string {
	id, key := k.keys.Current()
	said := version + ";key=" + id + ";from=" + from.String() + ";expires=" + strconv.FormatInt(expires.Unix(), 10)
	return said + ";mac=" + base64.RawURLEncoding.EncodeToString(sourceMAC(key, said, method, target))
}

// VerifySource parses the value of SourceHeader and returns the address that was signed for method and target. Its
// errors are those of Verify.
func (k *Keyring) VerifySource(value, method, target string, now time.Time) (netip.Addr, error) {
	said, mac, signed := strings.Cut(value, ";mac=")
	parts := strings.Split(said, ";")
	if !signed || len(value) > MaxHeader || len(parts) != 4 || parts[0] != version {
		return malformedSource()
	}

	id, hasKey := strings.CutPrefix(parts[1], "key=")
	from, hasFrom := strings.CutPrefix(parts[2], "from=")
	until, hasUntil := strings.CutPrefix(parts[3], "expires=")
	addr, err := netip.ParseAddr(from)
	expires, uerr := strconv.ParseInt(until, 10, 64)
	given, merr := base64.RawURLEncoding.Strict().DecodeString(mac)
	if !hasKey || !hasFrom || !hasUntil || err != nil || uerr != nil || merr != nil {
		return malformedSource()
	}

	key, ok := k.keys.Get(id)
	switch {
	case !ok:
		return netip.Addr{}, ErrUnknownKey
	case !hmac.Equal(given, sourceMAC(key, said, method, target)): // in constant time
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
func sourceMAC(key []byte, said, method, target string) []byte {
	sum := hmac.New(sha256.New, key)
	sum.Write([]byte(signedSource))
	for _, s := range []string{said, method, target} {
		sum.Write(binary.BigEndian.AppendUint32(nil, uint32(len(s))))
		sum.Write([]byte(s))
	}

	return sum.Sum(nil)
}
