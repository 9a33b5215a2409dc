package signature

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
)

// header is the value of cqrs-auth:
//
//	v1;key=2026a;user=u-1;roles=auditor,clerk;session=s-1;tenant=acme;expires=1790000000123456;mac=<base64url>
//
// The tenant is omitted if it is empty. The header is text so that it can be read with tools such as kcat. No value can
// contain a separator.
type header struct {
	keyID     string
	principal principal.Principal
	// expires is in microseconds since 1970. The fine resolution gives each attempt to send a command its own
	// signature.
	expires int64
	mac     []byte
}

const (
	version = "v1"
	// anonymousKind takes the place of the kind in the header of a prepared command that has no principal.
	anonymousKind = "anonymous"
	// headerParts is the number of semicolon-separated parts in a header without a tenant.
	headerParts = 7
)

// append appends the text form of the header to b.
func (h *header) append(b []byte) []byte {
	b = append(b, version...)
	b = appendField(b, "key", h.keyID)
	b = appendField(b, cmp.Or(string(h.principal.Kind), anonymousKind), h.principal.ID)
	b = appendField(b, "roles", strings.Join(h.principal.Roles, ","))
	b = appendField(b, "session", h.principal.Session)
	if h.principal.Tenant != "" {
		b = appendField(b, "tenant", h.principal.Tenant)
	}

	b = append(b, ";expires="...)
	b = strconv.AppendInt(b, h.expires, 10)
	b = append(b, ";mac="...)
	return base64.RawURLEncoding.AppendEncode(b, h.mac)
}

// appendField appends ";name=value" to b.
func appendField(b []byte, name, value string) []byte {
	b = append(b, ';')
	b = append(b, name...)
	b = append(b, '=')
	return append(b, value...)
}

// parse parses a header. It accepts only the exact text that append writes, and rejects other spellings of the same
// values.
func parse(value []byte) (header, error) {
	malformed := func(reason string) (header, error) {
		return header{}, fmt.Errorf("%w: the header cqrs-auth: %s", event.ErrMalformed, reason)
	}
	if len(value) > MaxHeader {
		return malformed(fmt.Sprintf("it has %d bytes; at most %d are allowed", len(value), MaxHeader))
	}

	parts := strings.Split(string(value), ";")
	if parts[0] != version {
		return malformed(fmt.Sprintf("it begins with %q; this version reads %s", bounded.Clip(parts[0]), version))
	}

	var tenant string
	if len(parts) == headerParts+1 { // if the extra part is not a tenant, the check for canonical form below fails
		tenant = strings.TrimPrefix(parts[5], "tenant=")
		parts = slices.Delete(parts, 5, 6)
	}

	if len(parts) != headerParts {
		return malformed(fmt.Sprintf("it has %d parts; it needs %d", len(parts), headerParts))
	}

	var h header
	for i, name := range []string{1: "key", 3: "roles", 4: "session", 5: "expires", 6: "mac"} {
		if name == "" {
			continue
		}

		rest, ok := strings.CutPrefix(parts[i], name+"=")
		if !ok {
			return malformed(fmt.Sprintf("part %d is not %s=…", i+1, name))
		}

		parts[i] = rest
	}

	kind, id, _ := strings.Cut(parts[2], "=")
	h.keyID = parts[1]
	h.principal = principal.Principal{Kind: principal.Kind(kind), ID: id, Session: parts[4], Tenant: tenant}
	if parts[3] != "" {
		h.principal.Roles = strings.Split(parts[3], ",")
	}

	if kind == anonymousKind {
		// If the header has an ID or roles, the check for canonical form below fails.
		h.principal = principal.Principal{}
	} else if err := checkPrincipal(h.principal); err != nil {
		return malformed(err.Error())
	}

	var err error
	h.expires, err = strconv.ParseInt(parts[5], 10, 64)
	if err != nil || h.expires <= 0 {
		return malformed("expires is not a number of microseconds")
	}

	h.mac, err = base64.RawURLEncoding.DecodeString(parts[6])
	if err != nil || len(h.mac) != sha256.Size {
		return malformed("mac is not 32 bytes in base64url")
	}
	if !bytes.Equal(h.append(nil), value) { // rejects "007", "+7", and unused bits in the last base64 digit
		return malformed("it is not in canonical form")
	}

	return h, nil
}
