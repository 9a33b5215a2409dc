package identity

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// mailTokenBytes is the length of the random part of a mailToken.
const mailTokenBytes = 32

// mailToken is a token that is sent by mail: 256 random bits, a dot, and the user's ID. Only its hash is stored.
type mailToken struct {
	user  string
	value secret.Value[[mailTokenBytes]byte]
}

func newMailToken(user string) mailToken {
	var b [mailTokenBytes]byte
	_, _ = rand.Read(b[:]) // never fails
	return mailToken{user, secret.Of(b)}
}

// parseMailToken parses a token that a client presents. It reports false if the token is malformed.
func parseMailToken(s string) (t mailToken, ok bool) {
	text, user, _ := strings.Cut(s, ".")
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || len(b) != mailTokenBytes || event.CheckStreamID(user) != nil {
		return mailToken{}, false
	}

	return mailToken{user, secret.Of([mailTokenBytes]byte(b))}, true
}

// hash returns the SHA-256 hash of the token's random part, which is the form that is stored.
func (t mailToken) hash() []byte {
	b := t.value.Reveal()
	sum := sha256.Sum256(b[:])
	return sum[:]
}

// link returns a link to a page. The token follows the #, which browsers do not send to servers.
func (t mailToken) link(page string) secret.Text {
	b := t.value.Reveal()
	return secret.Of(page + "#token=" + base64.RawURLEncoding.EncodeToString(b[:]) + "." + t.user)
}
