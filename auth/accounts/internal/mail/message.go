package mail

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/mail"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	gomail "github.com/wneessen/go-mail"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// Mailer sends mail. Implementations are safe for concurrent use.
type Mailer interface {
	// Send returns when the mail has been accepted by a system that will deliver it or report a failure. The error
	// wraps event.ErrInvalid if this mail will never be accepted, and event.ErrUnavailable if a later retry may
	// succeed. After event.ErrUnavailable, the mail may still have been sent.
	Send(ctx context.Context, m Message) error
}

// Message is a plain-text mail to one person.
type Message struct {
	// To is an address without a name, such as ada@example.org.
	To      string
	Subject string
	// Text has lines that end in \n. It is masked wherever it is printed, because it contains links that grant access
	// to an account.
	Text secret.Text
}

// The maximum lengths of a mail's subject and text, in bytes.
const (
	maxSubject = 200
	maxText    = 64 << 10
)

// compose checks the mail, and returns it with its headers.
func (m *Message) compose(from mail.Address, now time.Time) (*gomail.Msg, error) {
	to, err := parseAddress(m.To)
	if err != nil {
		return nil, fmt.Errorf("the recipient: %w", err)
	}

	subjectFits := m.Subject != "" && len(m.Subject) <= maxSubject
	switch {
	case !subjectFits, !utf8.ValidString(m.Subject), strings.ContainsFunc(m.Subject, unicode.IsControl):
		return nil, fmt.Errorf("%w: a mail's subject needs 1 to %d bytes of UTF-8 without control characters",
			event.ErrInvalid, maxSubject)
	case !utf8.ValidString(m.Text.Reveal()) || len(m.Text.Reveal()) > maxText:
		return nil, fmt.Errorf("%w: a mail's text must be UTF-8 of at most %d bytes", event.ErrInvalid, maxText)
	}

	_, domain, _ := strings.Cut(from.Address, "@")
	msg := gomail.NewMsg(gomail.WithNoDefaultUserAgent())
	msg.FromMailAddress(&from)
	msg.ToMailAddress(&to)
	msg.Subject(m.Subject)
	msg.SetDateWithValue(now.UTC())
	msg.SetMessageIDWithValue(rand.Text() + "@" + domain) // The default ID would reveal the host name.
	msg.SetGenHeader("Auto-Submitted", "auto-generated")  // prevents out-of-office replies
	msg.SetBodyString(gomail.TypeTextPlain, m.Text.Reveal())
	return msg, nil
}

// parseAddress parses an address without a name. Its error wraps event.ErrInvalid and does not quote the address.
func parseAddress(text string) (mail.Address, error) {
	parsed, err := mail.ParseAddress(text)
	isControlOrSpace := func(r rune) bool { return unicode.IsControl(r) || unicode.IsSpace(r) }
	if err != nil || parsed.Name != "" || parsed.Address != text || strings.ContainsFunc(text, isControlOrSpace) {
		return mail.Address{}, fmt.Errorf(
			"%w: it must be an address such as ada@example.org, without a name or spaces", event.ErrInvalid)
	}

	return *parsed, nil
}
