package password

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// Limits. Characters are Unicode code points of the normalised password.
const (
	// MinAlone is the minimum number of characters if the password is the only factor.
	MinAlone = 15
	// MinWithFactor is the minimum if a second factor is enforced.
	MinWithFactor = 8
	// MaxBytes is the maximum length of a password in UTF-8. A longer one is refused, and never truncated.
	MaxBytes = 4096
)

// Refused is the reason for refusing a password. It wraps event.ErrInvalid.
type Refused struct {
	// Code is stable: password_too_short, password_too_long, password_not_text, password_common or password_context.
	Code string
	// Message is for the person who chose the password. It never quotes the password.
	Message string
}

// Error returns the code and the message.
func (r *Refused) Error() string { return r.Code + ": " + r.Message }

// Unwrap returns event.ErrInvalid.
func (r *Refused) Unwrap() error { return event.ErrInvalid }

// Policy judges new passwords. It has no rules about kinds of characters, and passwords do not expire.
type Policy struct {
	// SecondFactor means that the user cannot log in without a second factor.
	SecondFactor bool
	// Context contains texts that an attacker would try first for this user: the name, the e-mail address, and names of
	// the service. "cqrsflow" always counts.
	Context []string
}

// Check returns nil, or a *Refused.
func (p Policy) Check(password secret.Text) error {
	plain := password.Reveal()
	if !utf8.ValidString(plain) {
		return &Refused{"password_not_text", "the password is not valid UTF-8"}
	}

	if len(plain) > MaxBytes {
		return &Refused{
			"password_too_long",
			fmt.Sprintf("the password has %d bytes; at most %d are allowed", len(plain), MaxBytes),
		}
	}

	plain = normalise(plain)
	atLeast := MinAlone
	if p.SecondFactor {
		atLeast = MinWithFactor
	}

	if n := utf8.RuneCountInString(plain); n < atLeast {
		return &Refused{
			"password_too_short",
			fmt.Sprintf("the password has %d characters; it needs at least %d", n, atLeast),
		}
	}

	lower, words := fold(plain)
	for _, word := range contextWords(p.Context) {
		if strings.Contains(words, word) {
			return &Refused{
				"password_context",
				"the password contains a name or an address that belongs to this account or service; choose one " +
					"without it",
			}
		}
	}

	if pieces(lower, words, tooFew+1) <= tooFew {
		return &Refused{
			"password_common",
			"the password consists of one or two words or patterns that attackers try first; choose several " +
				"unrelated words",
		}
	}

	return nil
}

// minContext is the minimum length of a context's words that count. Shorter ones occur in too many passwords.
const minContext = 4

// contextWords returns the words of the texts, folded. "Ada.Lovelace@example.org" gives lovelace and example.
func contextWords(texts []string) []string {
	var words []string
	for _, text := range append([]string{"cqrsflow"}, texts...) {
		for _, word := range strings.FieldsFunc(norm.NFKC.String(text), func(r rune) bool {
			return strings.ContainsRune(" .@_-+,;:'’\"/\\()\t", r)
		}) {
			if utf8.RuneCountInString(word) >= minContext {
				_, folded := fold(word)
				words = append(words, folded)
			}
		}
	}

	return words
}
