package secret

import (
	"errors"
	"regexp"
	"strings"
)

// hidden replaces the parts of a URL that may be secret.
const hidden = "***"

var (
	urlScheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://`)
	// urlInText matches a URL within a text, without the punctuation that follows the URL.
	urlInText = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*://\S*[^\s"',:]`)
	// keywordPassword matches "password=" in a connection string such as "host=db password=x". It also matches all
	// following text, because it is unclear where the password ends.
	keywordPassword = regexp.MustCompile(`(?is)(password\s*=).*`)
)

// RedactURL returns a URL or an address without its user, password, query and fragment. It does not parse the URL,
// because a password with unescaped characters makes parsers fail or find the wrong parts. If in doubt, it hides too
// much.
func RedactURL(url string) string {
	scheme := urlScheme.FindString(url)
	rest := url[len(scheme):]

	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		if strings.ContainsAny(rest[:at], "?#=") { // the @ may be part of a secret in the query
			return scheme + hidden
		}

		rest = hidden + rest[at:]
	}

	if i := strings.IndexAny(rest, "?#"); i >= 0 && scheme != "" {
		rest = rest[:i+1] + hidden
	}

	return scheme + keywordPassword.ReplaceAllString(rest, "${1}"+hidden)
}

// RedactURLs applies RedactURL to each URL in a text, such as the message of another library's error.
func RedactURLs(text string) string { return urlInText.ReplaceAllStringFunc(text, RedactURL) }

// RedactError returns an error that wraps err and whose message is redacted with RedactURLs. It returns nil if err is
// nil.
func RedactError(err error) error {
	if err == nil {
		return nil
	}

	return redactedError{err}
}

type redactedError struct{ err error }

func (e redactedError) Error() string { return RedactURLs(e.err.Error()) }
func (e redactedError) Unwrap() error { return e.err }

// CheckUserinfo returns an error if it is unclear where the user and password of a URL end. Parsers would take a
// part of the password for the host or the path, which errors and logs quote. The error does not quote the URL.
func CheckUserinfo(url string) error {
	rest := url[len(urlScheme.FindString(url)):]
	if at := strings.LastIndexByte(rest, '@'); at >= 0 && strings.ContainsAny(rest[:at], "@/?#") {
		return errors.New("must have an @ only before the host: elsewhere write %40 for @, " +
			"and in a password also %2F for /, %3F for ?, %23 for # and %25 for %")
	}

	return nil
}
