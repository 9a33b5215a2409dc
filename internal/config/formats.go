package config

import (
	"fmt"
	"math"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// formats maps each value of the `format` struct tag to its check. Their errors describe a valid value.
var formats = map[string]func(string) error{
	"prefix": patternCheck(`^[A-Za-z0-9][A-Za-z0-9._-]{0,59}$`,
		"1 to 60 letters, digits, dots, dashes and underscores, starting with a letter or digit"),
	"name": patternCheck(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`,
		"1 to 128 letters, digits, dots, dashes and underscores, starting with a letter or digit"),
	"role":     patternCheck(`^[a-z0-9_]{1,32}$`, "1 to 32 of the characters a-z, 0-9 and _"),
	"path":     checkPath, // a file or folder that must exist
	"output":   checkPath, // a folder that is created if necessary
	"listen":   func(s string) error { return checkHostPort(s, forListening) },
	"hostport": func(s string) error { return checkHostPort(s, forConnecting) },
	"keys":     checkKeys,
	"network":  checkNetwork,
	"http":     func(s string) error { return checkURL(s, "http", "https") },
	"postgres": func(s string) error { return checkURL(s, "postgres", "postgresql") },
}

// checkKeys validates a list of secret keys. The errors of secret.ParseKeys do not quote the keys.
func checkKeys(s string) error {
	if _, err := secret.ParseKeys(s); err != nil {
		return fmt.Errorf("is invalid: %w", err)
	}

	return nil
}

func checkNetwork(s string) error {
	_, err := ParseNetwork(s)
	return err
}

// ParseNetwork parses a network such as 10.0.0.0/8, or a single address, which becomes a network that contains only
// that address.
func ParseNetwork(s string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(s); err == nil {
		return a.Prefix(a.BitLen())
	}

	p, err := netip.ParsePrefix(s)
	if err != nil || p.Masked() != p {
		return netip.Prefix{}, fmt.Errorf(
			"must be an address, or a network such as 10.0.0.0/8 without bits beyond its prefix length")
	}

	return p, nil
}

// checkPath rejects a leading ~. Only shells expand it, and only at the start of a word, so --data=~/x would create a
// folder named "~".
func checkPath(s string) error {
	if strings.HasPrefix(s, "~") {
		return fmt.Errorf("must be a path without ~: write $HOME instead")
	}

	if strings.ContainsRune(s, 0) {
		return fmt.Errorf("must be a path")
	}

	return nil
}

// patternCheck returns a check that requires a value to match expr. description explains the expression in the error.
func patternCheck(expr, description string) func(string) error {
	re := regexp.MustCompile(expr)
	return func(s string) error {
		if !re.MatchString(s) {
			return fmt.Errorf("must be %s", description)
		}

		return nil
	}
}

// These constants are the values for the last parameter of checkHostPort.
const (
	forListening  = true
	forConnecting = false
)

// checkHostPort checks an address. In a listen address, the host may be empty (all interfaces) and the port may be 0
// (any free port).
func checkHostPort(address string, listen bool) error {
	minPort := 1
	if listen {
		minPort = 0
	}

	host, portText, splitErr := net.SplitHostPort(address)
	port, portErr := strconv.Atoi(portText)
	validHost := (host != "" || listen) && !strings.ContainsAny(host, " /@")
	validPort := portErr == nil && port >= minPort && port <= math.MaxUint16
	if splitErr != nil || !validHost || !validPort {
		return fmt.Errorf("must be host:port, such as 127.0.0.1:9092, with a port from %d to 65535", minPort)
	}

	return nil
}

// checkURL checks that a URL has a host and one of the allowed schemes.
func checkURL(rawURL string, allowed ...string) error {
	if err := secret.CheckUserinfo(rawURL); err != nil {
		return err
	}

	if !isValidURL(rawURL, allowed) {
		return fmt.Errorf("must be a URL that starts with %s://%s",
			strings.Join(allowed, ":// or "), escapeHint(rawURL))
	}

	return nil
}

func isValidURL(rawURL string, schemes []string) bool {
	parsed, err := url.Parse(rawURL)
	if err != nil || !slices.Contains(schemes, parsed.Scheme) {
		return false
	}
	if !slices.Contains(schemes, "postgres") {
		return parsed.Host != ""
	}

	// A URL such as postgres:///db?host=/run/postgresql has its host in the query.
	hasHost := parsed.Host != "" || parsed.Query().Get("host") != ""

	// url.Parse converts the scheme to lower case. pgx does not: it would not recognize the text as a URL, and would
	// quote it in errors.
	hasLowerCaseScheme := strings.HasPrefix(rawURL, parsed.Scheme)
	return hasHost && hasLowerCaseScheme
}

// escapeHint returns a reminder to percent-encode the password if a URL contains one. That is the usual mistake, and
// the error cannot point it out, because it must not show the password.
func escapeHint(url string) string {
	if !strings.Contains(url, "@") {
		return ""
	}

	return ", with a percent-encoded password"
}
