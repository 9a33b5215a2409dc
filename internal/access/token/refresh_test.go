package token

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

func TestRefreshTokens(t *testing.T) {
	a, b := NewRefresh(), NewRefresh()
	if a.Hash() == b.Hash() || a.Text().Reveal() == b.Text().Reveal() {
		t.Error("two tokens are the same")
	}

	text := a.Text().Reveal()
	if len(text) != 5+43 || !strings.HasPrefix(text, "cqrt_") || event.CheckStreamID(a.Hash().String()) != nil {
		t.Errorf(
			"got the token %s with the hash %s; want cqrt_ and 43 characters, and a hash that is a valid stream ID",
			text, a.Hash())
	}

	again, err := ParseRefresh(secret.Of(text))
	if err != nil || again.Hash() != a.Hash() {
		t.Errorf("ParseRefresh: got the error %v or another hash, want the same token", err)
	}

	f := newFixture(t)
	for _, bad := range []string{
		"", text[5:], text[:47], text + "A", "CQRT_" + text[5:], text + "=",
		text[:40] + "\n" + text[40:], " " + text, text[:47] + "B" + "", f.issue(t).Reveal(),
	} {
		if bad == text {
			continue
		}

		r, err := ParseRefresh(secret.Of(bad))
		if !errors.Is(err, event.ErrInvalid) {
			t.Errorf("%q is read as a token: %v", bad, r.Hash() == a.Hash())
		}
		if err != nil && len(bad) > 10 && strings.Contains(err.Error(), bad[5:15]) {
			t.Errorf("the message quotes the token: %v", err)
		}
	}
}

// A spelling that differs only in unused bits of the last character is not a second token with the same hash.
func TestRefreshTokenHasOneEncoding(t *testing.T) {
	text := Refresh{secret.Of([32]byte{})}.Text().Reveal()
	if _, err := ParseRefresh(secret.Of(text)); err != nil {
		t.Fatal(err)
	}

	if _, err := ParseRefresh(secret.Of(text[:47] + "B")); !errors.Is(err, event.ErrInvalid) {
		t.Error(err)
	}
}

// Only the presented token can decrypt its successor, and any damage to the ciphertext is detected.
func TestSuccessorIsSealed(t *testing.T) {
	presented := NewRefresh()
	successor := NewRefresh()
	other := NewRefresh()
	sealed := presented.Seal(successor)
	got, err := presented.Open(sealed)
	if err != nil || got.Hash() != successor.Hash() {
		t.Fatalf("Open: got the error %v or another token, want the successor", err)
	}

	plain := successor.Reveal()
	if bytes.Contains(sealed, plain[:8]) || bytes.Equal(sealed, presented.Seal(successor)) {
		t.Error("it is not encrypted, or always in the same way")
	}

	for _, who := range []Refresh{other, successor, {}} {
		if _, err := who.Open(sealed); !errors.Is(err, event.ErrInvalid) {
			t.Errorf("Open with another token: got %v, want ErrInvalid", err)
		}
	}

	for i := range sealed {
		damaged := bytes.Clone(sealed)
		damaged[i] ^= 1
		if _, err := presented.Open(damaged); !errors.Is(err, event.ErrInvalid) {
			t.Fatalf("byte %d: %v", i, err)
		}
	}

	for n := range len(sealed) {
		if _, err := presented.Open(sealed[:n]); !errors.Is(err, event.ErrInvalid) {
			t.Fatalf("%d bytes: %v", n, err)
		}
	}

	if _, err := presented.Open(append(sealed, 0)); !errors.Is(err, event.ErrInvalid) {
		t.Error(err)
	}
}

// A mark belongs to one token and one session, and can be checked until its key is removed.
func TestMarks(t *testing.T) {
	old := secret.Generate("old")
	now := secret.Generate("new")
	r := NewRefresh()
	mark := r.SessionMAC(old, "s-1")
	if !r.VerifySessionMAC(old, "s-1", mark) || r.VerifySessionMAC(old, "s-2", mark) ||
		NewRefresh().VerifySessionMAC(old, "s-1", mark) ||
		r.VerifySessionMAC(now, "s-1", mark) || r.VerifySessionMAC(old, "s-1", "") {
		t.Error("a mark fits another token, session or key, or not its own")
	}
}
