package signature

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

func TestSource(t *testing.T) {
	k, other := keyring(t, "a"), keyring(t, "b")
	const method, target = "POST", "/v1/auth/login?x=1"
	for _, from := range []string{"192.0.2.7", "2001:db8::7"} {
		value := k.SignSource(netip.MustParseAddr(from), method, target, expires)
		if got, err := k.VerifySource(value, method, target, now); err != nil || got.String() != from {
			t.Errorf("%s: %v, %v", value, got, err)
		}

		for name, c := range map[string]struct {
			k                     *Keyring
			value, method, target string
			now                   time.Time
			want                  error
		}{
			"another address": {k, strings.Replace(value, from, "192.0.2.8", 1), method, target, now, ErrSignature},
			"longer": {
				k,
				strings.Replace(value, "expires=", "expires=9", 1),
				method,
				target,
				now,
				ErrSignature,
			},
			"another method":  {k, value, "GET", target, now, ErrSignature},
			"another path":    {k, value, method, "/v1/auth/mfa", now, ErrSignature},
			"too late":        {k, value, method, target, expires.Add(time.Second), ErrExpired},
			"another key":     {other, value, method, target, now, ErrUnknownKey},
			"no signature":    {k, value[:strings.Index(value, ";mac=")], method, target, now, event.ErrMalformed},
			"an empty one":    {k, "", method, target, now, event.ErrMalformed},
			"no address":      {k, strings.Replace(value, from, "here", 1), method, target, now, event.ErrMalformed},
			"another version": {k, strings.Replace(value, "v1", "v2", 1), method, target, now, event.ErrMalformed},
			"a principal's":   {k, string(sign(t, k, ada, place())), method, target, now, event.ErrMalformed},
			"more than it has": {
				k,
				strings.Replace(value, ";mac=", ";x=1;mac=", 1),
				method,
				target,
				now,
				event.ErrMalformed,
			},
		} {
			if got, err := c.k.VerifySource(c.value, c.method, c.target, c.now); !errors.Is(err, c.want) ||
				got.IsValid() {
				t.Errorf("%s: got %v, %v, want %v", name, got, err, c.want)
			}
		}
	}
}
