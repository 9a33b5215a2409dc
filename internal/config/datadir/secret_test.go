package datadir

import (
	"path/filepath"
	"regexp"
	"testing"
)

func TestATokenIsAValidSubprotocol(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	token, err := EnsureToken(path)
	if err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`^[A-Za-z0-9]{26,}$`).MatchString(token) {
		t.Errorf("the token is %q, want at least 26 letters and digits", token)
	}

	if again, err := EnsureToken(path); err != nil || again != token {
		t.Errorf("the second call returned %q and %v, want the first token", again, err)
	}
}
