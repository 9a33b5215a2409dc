package mail

import (
	"embed"
	"fmt"
	"maps"
	"net/url"
	"strings"
	"text/template"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

//go:embed templates/*.txt
var files embed.FS

var templates = template.Must(template.New("").Option("missingkey=error").ParseFS(files, "templates/*.txt"))

// Templates composes the mails. The mails contain no text that a user has entered. Otherwise, an attacker could send
// messages to other people by registering with their addresses.
type Templates struct {
	// Product is the name of the service, on one line. Required.
	Product string
}

// Confirm returns the mail with which a new user confirms the address.
func (t Templates) Confirm(to string, link secret.Text, validFor time.Duration) (Message, error) {
	return t.renderWithLink("confirm.txt", to, link, validFor)
}

// Reset returns the mail with which a user chooses a new password.
func (t Templates) Reset(to string, link secret.Text, validFor time.Duration) (Message, error) {
	return t.renderWithLink("reset.txt", to, link, validFor)
}

// ConfirmAddress returns the mail with which an existing user confirms a new address.
func (t Templates) ConfirmAddress(to string, link secret.Text, validFor time.Duration) (Message, error) {
	return t.renderWithLink("address.txt", to, link, validFor)
}

// AddressTaken returns the mail that notifies the owner of an account of an attempt to register the account's address.
// This mail is sent instead of the Confirm mail, so the person who tried to register cannot tell that the account
// exists. It contains no link that grants access.
func (t Templates) AddressTaken(to string) (Message, error) {
	return t.render("taken.txt", to, nil)
}

// Change describes a change to a user's credentials. Its text completes the sentence "Your account at Shop: …".
type Change string

// The changes that owners are notified of.
const (
	PasswordChanged       Change = "the password was changed"
	PasswordReset         Change = "the password was replaced by means of a mail"
	SecondFactorSetUp     Change = "a second factor was set up"
	SecondFactorRemoved   Change = "the second factor was removed"
	RecoveryCodesReplaced Change = "the recovery codes were replaced"
	RecoveryCodeUsed      Change = "somebody logged in with a recovery code"
)

// Changed returns the mail that notifies the owner of an account of changed credentials, because only the owner can
// recognise an unauthorised change. It contains no link that grants access.
func (t Templates) Changed(to string, what Change) (Message, error) {
	return t.render("changed.txt", to, map[string]string{"What": string(what)})
}

// RemovalReason is the reason why an address no longer belongs to an account. Its text completes the sentence "Your
// account at Shop: …".
type RemovalReason string

// The reasons why an address is removed.
const (
	AddressChanged RemovalReason = "it has another address now"
	AccountDeleted RemovalReason = "it was deleted"
)

// AddressRemoved returns the mail that notifies the owner of an address that the address no longer belongs to an
// account, because only the owner can recognise an unauthorised change.
func (t Templates) AddressRemoved(to string, why RemovalReason) (Message, error) {
	return t.render("left.txt", to, map[string]string{"Why": string(why)})
}

// renderWithLink composes a mail with a link that grants access for a limited time.
func (t Templates) renderWithLink(name, to string, link secret.Text, validFor time.Duration) (Message, error) {
	if !isValidLink(link.Reveal()) {
		// The error does not quote the link, because the link grants access to an account.
		return Message{}, fmt.Errorf("%w: the link of a mail must be a URL with a host", event.ErrInvalid)
	}

	if validFor < time.Minute {
		return Message{}, fmt.Errorf("%w: the link of a mail is valid for %v; it must be at least a minute",
			event.ErrInvalid, validFor)
	}

	return t.render(name, to, map[string]string{"Link": link.Reveal(), "ValidFor": formatDuration(validFor)})
}

// isValidLink reports whether link is an HTTP or HTTPS URL that can be put into a mail without escaping.
func isValidLink(link string) bool {
	u, err := url.Parse(link)
	if err != nil {
		return false
	}

	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && u.Host != "" && !strings.ContainsAny(link, " \r\n\t<>")
}

// render executes a template, whose first line is the subject. Errors wrap event.ErrInvalid.
func (t Templates) render(name, to string, data map[string]string) (Message, error) {
	if t.Product == "" || strings.ContainsAny(t.Product, "\r\n") {
		return Message{}, fmt.Errorf("%w: mails need the product's name, on one line", event.ErrInvalid)
	}

	var b strings.Builder
	all := map[string]string{"Product": t.Product}
	maps.Copy(all, data)
	err := templates.ExecuteTemplate(&b, name, all)
	if err != nil {
		return Message{}, fmt.Errorf("mail template %s: %w", name, err)
	}

	subject, text, _ := strings.Cut(b.String(), "\n")
	return Message{To: to, Subject: subject, Text: secret.Of(strings.TrimLeft(text, "\n"))}, nil
}

// formatDuration formats a duration for people: "30 minutes", "1 hour", "2 days". It rounds down to minutes, so a link
// never expires earlier than announced.
func formatDuration(d time.Duration) string {
	const day = 24 * time.Hour
	n, unit := int(d/time.Minute), "minute"
	switch {
	case d%day == 0:
		n, unit = int(d/day), "day"
	case d%time.Hour == 0:
		n, unit = int(d/time.Hour), "hour"
	}

	if n != 1 {
		unit += "s"
	}

	return fmt.Sprintf("%d %s", n, unit)
}
