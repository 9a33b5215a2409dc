package config

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// formats are the checks that the tag `format` names. Their errors describe a valid value.
var formats = map[string]func(string) error{
	"prefix": pattern(`^[A-Za-z0-9][A-Za-z0-9._-]{0,59}$`,
		"1 to 60 letters, digits, dots, dashes and underscores, starting with a letter or digit"),
	"name": pattern(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`,
		"1 to 128 letters, digits, dots, dashes and underscores, starting with a letter or digit"),
	"role":     pattern(`^[a-z0-9_]{1,32}$`, "1 to 32 of the characters a-z, 0-9 and _"),
	"path":     path,
	"listen":   func(s string) error { return hostport(s, true) },
	"hostport": func(s string) error { return hostport(s, false) },
	"keys":     func(s string) error { _, err := secret.ParseKeys(s); return wrong(err) },
	"network":  func(s string) error { _, err := ParseNetwork(s); return err },
	"http":     func(s string) error { return scheme(s, "http", "https") },
	"postgres": func(s string) error { return scheme(s, "postgres", "postgresql") },
}

// wrong describes what is wrong with a secret. err must not quote the secret.
func wrong(err error) error {
	if err != nil {
		return fmt.Errorf("is invalid: %w", err)
	}

	return nil
}

// ParseNetwork parses a network such as 10.0.0.0/8, or a single address, which is a network of one.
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

func refuse(bad bool, want string) error {
	if bad {
		return fmt.Errorf("must be %s", want)
	}

	return nil
}

// path refuses a leading ~. Only shells expand it, and only at the start of a word, so --data=~/x would create a folder
// named "~".
func path(s string) error {
	if strings.HasPrefix(s, "~") {
		return fmt.Errorf("must be a path without ~: write $HOME instead")
	}

	return refuse(strings.ContainsRune(s, 0), "a path")
}

func pattern(re, want string) func(string) error {
	r := regexp.MustCompile(re)
	return func(s string) error { return refuse(!r.MatchString(s), want) }
}

// hostport checks an address. If it is to listen on, the host may be empty (all interfaces) and the port 0 (any free
// port).
func hostport(s string, listen bool) error {
	const want = "host:port, such as 127.0.0.1:9092, with a port from "
	host, port, err := net.SplitHostPort(s)
	n, perr := strconv.Atoi(port)
	least := 1
	if listen {
		least = 0
	}

	bad := err != nil || perr != nil || n < least || n > 65535 || (host == "" && !listen) ||
		strings.ContainsAny(host, " /@")
	return refuse(bad, want+strconv.Itoa(least)+" to 65535")
}

func scheme(s string, allowed ...string) error {
	if err := secret.CheckUserinfo(s); err != nil {
		return err
	}

	u, err := url.Parse(s)
	ok := err == nil && u.Host != ""
	if ok {
		ok = false
		for _, a := range allowed {
			ok = ok || u.Scheme == a
		}
	}

	// postgres:///db?host=/run/postgresql has no host in its authority.
	if err == nil && !ok && allowed[0] == "postgres" && (u.Scheme == "postgres" || u.Scheme == "postgresql") {
		ok = u.Query().Get("host") != ""
	}
	if ok && allowed[0] == "postgres" { // pgx takes a scheme in upper case for a keyword, and quotes it
		ok = strings.HasPrefix(s, u.Scheme)
	}

	return refuse(!ok, "a URL that starts with "+strings.Join(allowed, ":// or ")+"://"+escapeHint(s))
}

// escapeHint names the usual mistake in a URL with a password, which errors cannot show.
func escapeHint(url string) string {
	if !strings.Contains(url, "@") {
		return ""
	}

	return ", with a percent-encoded password"
}
