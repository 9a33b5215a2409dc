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
	"golang.org/x/net/idna"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// Mailer sends mail. Implementations are safe for concurrent use.
type Mailer interface {
	// Send returns when the mail has been accepted by a system that will deliver it or report a failure. The error
	// wraps event.ErrInvalid if this mail will never be accepted, event.ErrConfig if an operator must act, and
	// event.ErrUnavailable if a later retry may succeed. After event.ErrUnavailable, the mail may still have been sent.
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
	// Language is the BCP 47 tag of the text's language, or "".
	Language string
}

const (
	// maxSubject is the maximum length of a mail's subject, in characters.
	maxSubject = 200
	// maxText is the maximum length of a mail's text, in bytes.
	maxText = 64 << 10
)

// checkContent rejects a subject that could add headers, and a text that is not fit for a mail.
func (m *Message) checkContent() error {
	subjectFits := strings.TrimSpace(m.Subject) != "" && utf8.RuneCountInString(m.Subject) <= maxSubject
	switch {
	case !subjectFits, !utf8.ValidString(m.Subject), strings.ContainsFunc(m.Subject, unicode.IsControl):
		return fmt.Errorf("the subject needs 1 to %d characters in UTF-8, without control characters", maxSubject)
	case !utf8.ValidString(m.Text.Reveal()) || len(m.Text.Reveal()) > maxText:
		return fmt.Errorf("the text must be UTF-8 of at most %d bytes", maxText)
	}

	return nil
}

// compose checks the mail, and returns it with its headers.
func (m *Message) compose(from mail.Address, now time.Time) (*gomail.Msg, error) {
	to, err := parseAddress(m.To)
	if err != nil {
		return nil, fmt.Errorf("the recipient: %w", err)
	}

	if err := m.checkContent(); err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrInvalid, err)
	}

	msg := gomail.NewMsg(gomail.WithNoDefaultUserAgent())
	msg.FromMailAddress(&from)
	msg.ToMailAddress(&to)
	msg.Subject(m.Subject)
	msg.SetDateWithValue(now.UTC())
	msg.SetMessageIDWithValue(rand.Text() + "@" + domainOf(from)) // The default ID would reveal the host name.
	msg.SetGenHeader("Auto-Submitted", "auto-generated")          // prevents out-of-office replies
	if m.Language != "" {
		msg.SetGenHeader(gomail.HeaderContentLang, m.Language)
	}

	msg.SetBodyString(gomail.TypeTextPlain, m.Text.Reveal())
	return msg, nil
}

// CheckSender returns an error that wraps event.ErrConfig unless text can be the sender of mails.
func CheckSender(text string) error {
	_, err := parseSender(text)
	return err
}

// parseSender parses the sender's address, which may have a name. It converts the domain to ASCII (IDNA), because the
// domain also appears in the Message-ID and in the greeting. Its error wraps event.ErrConfig.
func parseSender(text string) (mail.Address, error) {
	invalid := fmt.Errorf(`%w: the sender of mails must be an address such as Shop <shop@example.org>; `+
		`a name with a comma needs double quotes`, event.ErrConfig)
	sender, err := mail.ParseAddress(text)
	if err != nil {
		return mail.Address{}, invalid
	}

	domain := domainOf(*sender)
	ascii, err := idna.Lookup.ToASCII(domain)
	if err != nil {
		return mail.Address{}, invalid
	}

	sender.Address = strings.TrimSuffix(sender.Address, domain) + ascii
	return *sender, nil
}

func domainOf(address mail.Address) string {
	return address.Address[strings.LastIndexByte(address.Address, '@')+1:]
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
