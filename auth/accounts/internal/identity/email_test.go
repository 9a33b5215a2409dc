//go:build integration || full

package identity_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/event"
)

func TestNormaliseEmail(t *testing.T) {
	for in, want := range map[string]string{
		"ada@example.org":                      "ada@example.org",
		" Ada.Lovelace+shop@EXAMPLE.org\n":     "ada.lovelace+shop@example.org",
		"ada@bücher.example":                   "ada@xn--bcher-kva.example",
		"ada@BÜCHER.example":                   "ada@xn--bcher-kva.example",
		"ada@bu\u0308cher.example":             "ada@xn--bcher-kva.example",
		"ada@XN--BCHER-KVA.example":            "ada@xn--bcher-kva.example",
		"ada@example.org.":                     "ada@example.org",
		"ada@ｅｘａｍｐｌｅ.org":                      "ada@example.org",
		"ZO\u00cb@example.org":                 "zo\u00eb@example.org",
		"zoe\u0308@example.org":                "zo\u00eb@example.org",
		"o'neil_1/x=y@sub.example.org":         "o'neil_1/x=y@sub.example.org",
		strings.Repeat("a", 64) + "@a.example": strings.Repeat("a", 64) + "@a.example",
	} {
		got, err := identity.NormaliseEmail(in)
		if err != nil || got != want {
			t.Errorf("%q: %q, %v, want %q", in, got, err, want)
		}

		if again, err := identity.NormaliseEmail(got); err == nil && again != got {
			t.Errorf("normalising %q again gives %q", got, again)
		}
	}

	for _, in := range []string{
		"", "@", "ada", "ada@", "@example.org", "ada@example", "ada@.org", "ada@example..org", "ada@exa mple.org",
		"a da@example.org", "ada\r\nBcc: x@example.org", "ada@example.org\r\nBcc:x",
		"\"ada\"@example.org", "a@b@example.org", "<ada@example.org>", "Ada <ada@example.org>", "ada@[127.0.0.1]",
		"ada@exa_mple.org", "ada\x00@example.org", "ada\u200b@example.org", "ada\xff@example.org",
		".ada@example.org", "ada.@example.org", "a..da@example.org", "ada,bob@example.org", "ada@-example.org",
		"ada@example.org..",
		strings.Repeat("a", 65) + "@example.org", "a@" + strings.Repeat("b", 64) + ".org",
		"a@" + strings.Repeat("b.", 130) + "org", strings.Repeat("x", 5000) + "@example.org",
	} {
		if got, err := identity.NormaliseEmail(in); !errors.Is(err, event.ErrInvalid) ||
			len(in) > 6 && strings.Contains(err.Error(), in) {
			t.Errorf("%.80q: %q, %v", in, got, err)
		}
	}
}

func FuzzNormaliseEmail(f *testing.F) {
	f.Add("Ada@bücher.example")
	f.Add("a@b@c.d")
	f.Fuzz(func(t *testing.T, in string) {
		once, err := identity.NormaliseEmail(in)
		if err != nil {
			return
		}

		twice, err := identity.NormaliseEmail(once)
		if err != nil || once != twice || strings.ContainsAny(once, "\r\n \x00") || strings.Count(once, "@") != 1 ||
			len(once) > 254 {
			t.Errorf("%q was normalised to %q and then to %q, %v; want the same valid address twice",
				in, once, twice, err)
		}
	})
}
