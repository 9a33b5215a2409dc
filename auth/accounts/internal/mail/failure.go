package mail

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/textproto"
	"regexp"
	"strings"

	gomail "github.com/wneessen/go-mail"

	"github.com/cqrsflow/cqrsflow/event"
)

// firstPermanentCode is the lowest SMTP reply code of a permanent failure (RFC 5321, section 4.2.1).
const firstPermanentCode = 500

// categoryOf classifies an error of the SMTP client:
//
//   - event.ErrUnavailable if the network has failed or the reply was 4xx, so that a retry may succeed;
//   - event.ErrInvalid if the server has rejected this recipient permanently;
//   - event.ErrConfig for all other failures, because they are likely to affect every mail. Retries would not help, and
//     repeating a wrong password can lock the account at the server.
func categoryOf(err error) error {
	if sendErr, ok := errors.AsType[*gomail.SendError](err); ok {
		switch {
		case sendErr.ErrorCode() < firstPermanentCode: // The code is 0 if there was no reply.
			return event.ErrUnavailable
		case sendErr.Reason == gomail.ErrSMTPRcptTo:
			return categoryOfRecipient(sendErr.ErrorCode(), sendErr.Error())
		}

		return event.ErrConfig
	}

	if reply, ok := errors.AsType[*textproto.Error](err); ok {
		if reply.Code < firstPermanentCode {
			return event.ErrUnavailable
		}

		return event.ErrConfig
	}

	_, isNetworkError := errors.AsType[net.Error](err)
	if isNetworkError || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return event.ErrUnavailable
	}

	return event.ErrConfig
}

var (
	// enhancedStatus matches the enhanced status code of a permanent failure (RFC 3463).
	enhancedStatus = regexp.MustCompile(`\b5\.\d{1,3}\.\d{1,3}\b`)
	// recipientStatus matches the codes for a bad destination address, a bad mailbox, and an address that is not ASCII.
	recipientStatus = regexp.MustCompile(`^5\.(1\.([1-6]|10)|2\.\d+|6\.7)$`)
)

// categoryOfRecipient classifies a permanent rejection of the command RCPT. Servers such as Postfix also postpone the
// rejection of the client's name, of the sender or of relaying until this command.
func categoryOfRecipient(code int, text string) error {
	const authenticationRequired, transactionFailed = 530, 554
	status := enhancedStatus.FindString(text)
	switch {
	case recipientStatus.MatchString(status):
		return event.ErrInvalid
	case status != "", code == authenticationRequired, code == transactionFailed:
		return event.ErrConfig
	}

	return event.ErrInvalid
}

// adviceFor returns the setting that is likely to fix an error, as a clause to append to the error, or "".
func adviceFor(err error) string {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "; if the server has a private CA, set identity.smtp.ca_file"
	}

	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return "; the server does not begin with TLS, so set identity.smtp.encryption to starttls"
	}

	text := strings.ToUpper(err.Error())
	switch {
	case errors.Is(err, errNoGreeting):
		return "; if it expects TLS from the start, set identity.smtp.encryption to tls"
	case strings.Contains(text, "HELO"), strings.Contains(text, "EHLO"):
		return "; identity.smtp.helo sets the name with which the client greets the server"
	}

	return ""
}

// hideAddress removes the recipient's address from an error text, because errors are logged, and the log must not
// contain personal data. Both the SMTP client and the replies of servers quote the address.
func hideAddress(text, address string) string {
	return regexp.MustCompile("(?i)"+regexp.QuoteMeta(address)).ReplaceAllLiteralString(text, "recipient")
}
