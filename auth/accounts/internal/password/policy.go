package password

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// Limits. Characters are Unicode code points of the normalised password.
const (
	// MinLength is the minimum number of characters if the password is the only factor.
	MinLength = 15
	// MinLengthWithSecondFactor is the minimum if a second factor is enforced.
	MinLengthWithSecondFactor = 8
	// MaxBytes is the maximum length of a password in UTF-8. A longer password is rejected, and never truncated.
	MaxBytes = 4096
)

// Rejection is the reason for rejecting a password. It wraps event.ErrInvalid.
type Rejection struct {
	// Code is stable: password_too_short, password_too_long, password_not_text, password_common or password_context.
	Code string
	// Message is for the person who chose the password. It never quotes the password.
	Message string
}

// Error returns the code and the message.
func (r *Rejection) Error() string { return r.Code + ": " + r.Message }

// Unwrap returns event.ErrInvalid.
func (r *Rejection) Unwrap() error { return event.ErrInvalid }

// Policy checks new passwords. It has no rules about kinds of characters, and passwords do not expire.
type Policy struct {
	// SecondFactor means that the user cannot log in without a second factor.
	SecondFactor bool
	// Context contains texts that an attacker would try first for this user: the name, the e-mail address, and names of
	// the service. The word "cqrsflow" is always included.
	Context []string
}

// Check returns nil, or a *Rejection.
func (p Policy) Check(password secret.Text) error {
	plain := password.Reveal()
	if !utf8.ValidString(plain) {
		return &Rejection{Code: "password_not_text", Message: "the password is not valid UTF-8"}
	}

	if len(plain) > MaxBytes {
		return &Rejection{
			Code:    "password_too_long",
			Message: fmt.Sprintf("the password has %d bytes; at most %d are allowed", len(plain), MaxBytes),
		}
	}

	plain = normalise(plain)
	minLength := MinLength
	if p.SecondFactor {
		minLength = MinLengthWithSecondFactor
	}

	if n := utf8.RuneCountInString(plain); n < minLength {
		return &Rejection{
			Code:    "password_too_short",
			Message: fmt.Sprintf("the password has %d characters; it needs at least %d", n, minLength),
		}
	}

	lower, words := fold(plain)
	for _, word := range contextWords(p.Context) {
		if strings.Contains(words, word) {
			return &Rejection{
				Code: "password_context",
				Message: "the password contains a name or an address that belongs to this account or service; " +
					"choose one without it",
			}
		}
	}

	if countPieces(lower, words, maxGuessablePieces+1) <= maxGuessablePieces {
		return &Rejection{
			Code: "password_common",
			Message: "the password consists of one or two words or patterns that attackers try first; " +
				"choose several unrelated words",
		}
	}

	return nil
}

// minContextWordLength is the minimum length of a context word, in characters. Shorter words occur in too many
// passwords.
const minContextWordLength = 4

// contextWords returns the words of the texts, simplified by fold. "Ada.Lovelace@example.org" gives lovelace and
// example.
func contextWords(texts []string) []string {
	isWordBoundary := func(r rune) bool { return strings.ContainsRune(" .@_-+,;:'’\"/\\()\t", r) }

	var words []string
	for _, text := range append([]string{"cqrsflow"}, texts...) {
		for _, word := range strings.FieldsFunc(norm.NFKC.String(text), isWordBoundary) {
			if utf8.RuneCountInString(word) >= minContextWordLength {
				_, folded := fold(word)
				words = append(words, folded)
			}
		}
	}

	return words
}
