package identity

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/idna"
	"golang.org/x/text/unicode/norm"

	"github.com/cqrsflow/cqrsflow/event"
)

// The maximum lengths of an e-mail address and its local part, in bytes (RFC 5321).
const (
	maxLocal   = 64
	maxAddress = 254
)

// maxLabel is the maximum length of a label in a domain name, in bytes.
const maxLabel = 63

// normaliseEmail returns the canonical spelling of an address: without surrounding spaces, in NFC and lower case, with
// the domain in ASCII (IDNA). Dots and +tags are kept, because only the provider knows their meaning. Its error wraps
// event.ErrInvalid and does not quote the address.
func normaliseEmail(address string) (string, error) {
	reject := func(reason string) (string, error) {
		return "", fmt.Errorf("%w: the e-mail address %s", event.ErrInvalid, reason)
	}
	if !utf8.ValidString(address) {
		return reject("is not valid UTF-8")
	}

	address = strings.TrimSpace(address)
	// Normalisation can shorten an address, so this early check only limits the work. The exact check is below.
	if len(address) > 4*maxAddress {
		return reject(fmt.Sprintf("is longer than %d bytes", maxAddress))
	}

	atIndex := strings.LastIndexByte(address, '@')
	if atIndex < 1 || atIndex == len(address)-1 {
		return reject("is not <name>@<domain>")
	}

	local := norm.NFC.String(strings.ToLower(norm.NFC.String(address[:atIndex])))
	if strings.ContainsFunc(local, isForbiddenInLocalPart) {
		return reject(`has a space, a control character or one of @"(),:;<>[\] before the last @`)
	}

	if strings.HasPrefix(local, ".") || strings.HasSuffix(local, ".") || strings.Contains(local, "..") {
		return reject("has a misplaced dot")
	}

	domain, err := idna.Lookup.ToASCII(strings.TrimSuffix(address[atIndex+1:], "."))
	hasTopLevelDomain := strings.Contains(domain, ".") && !strings.HasSuffix(domain, ".")
	if err != nil || !hasTopLevelDomain || hasBadLabel(domain) {
		return reject("has no domain name after the @, such as example.org")
	}

	normal := local + "@" + strings.ToLower(domain)
	if len(local) > maxLocal || len(normal) > maxAddress {
		return reject(fmt.Sprintf("is longer than %d bytes, or than %d before the @", maxAddress, maxLocal))
	}

	return normal, nil
}

func isForbiddenInLocalPart(r rune) bool {
	return unicode.IsSpace(r) || !unicode.IsGraphic(r) || strings.ContainsRune(`@"(),:;<>[\]`, r)
}

// hasBadLabel reports whether a label of the domain is empty or too long.
func hasBadLabel(domain string) bool {
	for label := range strings.SplitSeq(domain, ".") {
		if label == "" || len(label) > maxLabel {
			return true
		}
	}

	return false
}
