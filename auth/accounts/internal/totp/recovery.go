package totp

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

const (
	// RecoveryCodes is the number of recovery codes that a user gets.
	RecoveryCodes = 10
	// alphabet has 32 characters that are not easily confused. It lacks I, L, O and U.
	alphabet = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
	// recoveryLen is the number of characters in a code. They contain 120 random bits. For a code with at least 112
	// bits, a fast hash is enough (NIST SP 800-63B-4, 3.1.2.2).
	recoveryLen = 24
	// groupLen is the number of characters between two hyphens.
	groupLen = 4
)

// NewRecoveryCodes returns n codes such as 7K3M-9QPT-X2VB-4HDN-C0R5-NEST, of 120 random bits each. Show the codes to
// the user once, and store only their hashes.
func NewRecoveryCodes(n int) []secret.Text {
	codes := make([]secret.Text, n)
	for i := range codes {
		var random [recoveryLen]byte
		_, _ = rand.Read(random[:]) // never fails
		var b strings.Builder
		for j, r := range random {
			if j > 0 && j%groupLen == 0 {
				b.WriteByte('-')
			}

			b.WriteByte(alphabet[int(r)%len(alphabet)]) // 256 is a multiple of 32, so no character is favoured
		}

		codes[i] = secret.Of(b.String())
	}

	return codes
}

// normaliseRecovery accepts codes as people type them: in any case, with or without hyphens and spaces, with O for 0,
// and with I or L for 1.
func normaliseRecovery(code string) (string, bool) {
	code = strings.Map(func(r rune) rune {
		switch {
		case r == ' ' || r == '-':
			return -1
		case r >= 'a' && r <= 'z':
			r -= 'a' - 'A'
		}

		switch r {
		case 'O':
			return '0'
		case 'I', 'L':
			return '1'
		}

		return r
	}, code)
	if len(code) != recoveryLen || strings.Trim(code, alphabet) != "" {
		return "", false
	}

	return code, true
}

// HashRecovery returns the hash to store for a user's code. It needs neither a key nor a slow function, because a code
// has too many random bits to be guessed. If the code is malformed, the error wraps event.ErrInvalid.
func HashRecovery(user string, code secret.Text) ([]byte, error) {
	plain, ok := normaliseRecovery(code.Reveal())
	if !ok {
		return nil, fmt.Errorf("%w: not a recovery code, which has %d letters and digits",
			event.ErrInvalid, recoveryLen)
	}

	sum := sha256.Sum256(fmt.Appendf(nil, "%d:%s:%s", len(user), user, plain))
	return sum[:], nil
}

// MatchRecovery returns the index of the stored hash that matches a user's code, or -1.
func MatchRecovery(user string, code secret.Text, hashes [][]byte) int {
	hash, err := HashRecovery(user, code)
	if err != nil {
		return -1
	}

	return slices.IndexFunc(hashes, func(h []byte) bool { return subtle.ConstantTimeCompare(h, hash) == 1 })
}
