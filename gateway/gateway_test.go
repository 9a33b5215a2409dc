package gateway

import (
	"errors"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
)

// A foreign backend never has a key that signs commands, not even an old one.
func TestForeignBackendsHaveTheirOwnKeys(t *testing.T) {
	const (
		old     = "old:b2xkb2xkb2xkb2xkb2xkb2xkb2xkb2xkb2xkb2xkb2w="
		current = "new:bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmU="
		other   = "new:b3RoZXJvdGhlcm90aGVyb3RoZXJvdGhlcm90aGVyb3Q="
	)
	ring := func(text string) *signature.Keyring {
		k, err := signature.ParseKeyring(text)
		if err != nil {
			t.Fatal(err)
		}

		return k
	}
	own := ring(current + "," + old)
	for keys, ok := range map[string]bool{current: false, old: false, other: true} {
		err := checkBackendKeys(own, []proxy.Backend{{Name: "none"}, {Name: "billing", Keys: ring(keys)}})
		if (err == nil) != ok ||
			err != nil && (!errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), "billing")) {
			t.Errorf("key %s: got %v, want ErrConfig only for a key that signs commands", keys[:3], err)
		}
	}
}
