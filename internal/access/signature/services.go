package signature

import (
	"crypto/hmac"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

const (
	// allTenants is the tenant of a service that may send commands for every tenant.
	allTenants = "*"
	// maxServiceValidity limits the lifetime of a service key's signature. A copy of a record is recognized only within
	// the deduplication window, so a signature must expire long before that window ends.
	maxServiceValidity = time.Hour
)

// Further reasons why [Services.Verify] fails. Each wraps [event.ErrInvalid].
var (
	// ErrOtherTenant means that the command is for a tenant to which its principal does not belong.
	ErrOtherTenant = fmt.Errorf("%w: the principal does not belong to the tenant that the command names",
		event.ErrInvalid)
	// ErrValidTooLong means that the signature expires more than an hour after the command was signed or received.
	ErrValidTooLong = fmt.Errorf("%w: cqrs-auth must expire within an hour; signed and expires are in microseconds "+
		"since 1970", event.ErrInvalid)
)

// Services verifies the commands that a [ServiceKey] has signed. Create it with [ParseServices]. The zero value has no
// keys. It is immutable and safe for concurrent use.
//
// Services is separate from [Keyring], so nothing that verifies HTTP headers knows a service key.
type Services struct {
	byKeyID map[string]keyedService
}

// keyedService is one entry of the setting principal.service_keys.
type keyedService struct {
	Service
	key *ServiceKey
}

// ParseServices parses the value of the setting principal.service_keys. Its entries are separated by white space, and
// have this form, in which roles and tenant are optional:
//
//	<id>:<base64>;service=billing;roles=auditor,clerk;tenant=acme
//
// Without a tenant, a key cannot send commands to the streams of any tenant. With "tenant=*", it can for all tenants.
//
// system contains the application's own keys, and may be nil. An entry with the same secret as one of them, or as
// another entry, is an error, because its holder could then sign as someone else. Errors wrap [event.ErrConfig] and
// never contain a key.
func ParseServices(text string, system *Keyring) (Services, error) {
	services := Services{byKeyID: map[string]keyedService{}}
	for i, entry := range strings.Fields(text) {
		parsed, err := parseKeyEntry(entry)
		if err == nil {
			err = services.checkDistinct(parsed.key, system)
		}
		if err != nil {
			return Services{}, fmt.Errorf("%w: entry %d: %s", event.ErrConfig, i+1, err.Error())
		}

		services.byKeyID[parsed.key.id] = parsed
	}

	return services, nil
}

// errEntryForm does not quote the entry, because a misplaced key could be anywhere in it.
var errEntryForm = errors.New("it must have the form <id>:<base64>;service=NAME;roles=A,B;tenant=NAME, " +
	"without spaces; roles and tenant are optional")

func parseKeyEntry(entry string) (keyedService, error) {
	keyText, service, err := parseEntry(entry, errEntryForm)
	if err != nil {
		return keyedService{}, err
	}

	key, err := parseServiceKey(keyText)
	return keyedService{Service: service, key: key}, err
}

// parseEntry parses an entry of the form "<head>;service=NAME;roles=A,B;tenant=NAME". It returns formErr if the entry
// has another form. No error quotes the entry.
func parseEntry(entry string, formErr error) (head string, parsed Service, err error) {
	parts := strings.Split(entry, ";")
	values := map[string]string{}
	for _, part := range parts[1:] {
		name, value, _ := strings.Cut(part, "=")
		isKnown := slices.Contains([]string{"service", "roles", "tenant"}, name)
		if !isKnown || value == "" || values[name] != "" {
			return "", Service{}, formErr
		}

		values[name] = value
	}

	name := values["service"]
	if name == "" {
		return "", Service{}, formErr
	}
	if err := wire.CheckServiceName(name); err != nil {
		return "", Service{}, err
	}

	parsed.Principal = principal.Principal{Kind: principal.Service, ID: name}
	if roles := values["roles"]; roles != "" {
		parsed.Principal.Roles = slices.Compact(slices.Sorted(strings.SplitSeq(roles, ",")))
	}

	if values["tenant"] == allTenants {
		parsed.anyTenant = true
	} else {
		parsed.Principal.Tenant = values["tenant"]
	}

	if checkPrincipal(parsed.Principal) != nil { // not wrapped, because it quotes the values
		return "", Service{}, fmt.Errorf("a service can have up to %d roles, each with 1 to %d of the characters "+
			"a-z 0-9 _ -, and a tenant with up to 64 of the characters A-Z a-z 0-9 . _ : -", MaxRoles, MaxRole)
	}

	return parts[0], parsed, nil
}

// checkDistinct returns an error if the key's ID or its secret is already in use.
func (s Services) checkDistinct(key *ServiceKey, system *Keyring) error {
	if _, isListed := s.byKeyID[key.id]; isListed {
		return fmt.Errorf("the key %s is listed twice", key.id)
	}

	const remedy = "create a separate one with: openssl rand -base64 32"
	for id, other := range s.byKeyID {
		if hmac.Equal(other.key.secret.Reveal(), key.secret.Reveal()) {
			return fmt.Errorf("the key %s has the same secret as the key %s; %s", key.id, id, remedy)
		}
	}

	if system == nil {
		return nil
	}

	derived := secret.DeriveKey(key.secret.Reveal(), keyPurpose)
	for _, id := range system.keys.IDs() {
		if systemKey, _ := system.keys.Get(id); hmac.Equal(systemKey, derived) {
			return fmt.Errorf("the key %s has the same secret as %s in principal.keys; %s", key.id, id, remedy)
		}
	}

	return nil
}

// HasServiceKey reports whether a command claims to be signed with a service key. It verifies nothing.
func HasServiceKey(c *wire.Command) bool { return strings.HasPrefix(c.Auth, serviceHeaderPrefix) }

// Verify verifies c.Auth for a command in the given topic, and returns the principal that is configured for its key.
// The argument now is as for [Keyring.Verify]. The errors are those of [Keyring.Verify], and [ErrSystemOnly],
// [ErrOtherTenant] and [ErrValidTooLong]. After an error, the returned principal is anonymous.
func (s Services) Verify(
	topic string, c *wire.Command, contentType string, body []byte, now time.Time,
) (principal.Principal, error) {
	h, err := parseServiceHeader(c.Auth)
	if err != nil {
		return principal.Principal{}, err
	}

	sender, isKnown := s.byKeyID[h.keyID]
	if !isKnown {
		return principal.Principal{}, ErrUnknownKey
	}

	// Comparing the whole header also rejects other spellings of the same values, which would pass as new signatures.
	message := MessageOf(topic, c, contentType, body)
	expected := sender.key.header(&message, h.signed, h.expires)
	switch {
	case !hmac.Equal([]byte(c.Auth), []byte(expected)): // in constant time
		return principal.Principal{}, ErrSignature
	case now.UnixMicro() > h.expires:
		return principal.Principal{}, ErrExpired
	case h.expires > min(h.signed, now.UnixMicro())+maxServiceValidity.Microseconds():
		return principal.Principal{}, ErrValidTooLong
	}

	if err := sender.Check(c); err != nil {
		return principal.Principal{}, &ClaimError{Signer: sender.Principal, Err: err}
	}

	return sender.Principal, nil
}

// ClaimError is an error of [Service.Check] for a command whose signature is valid.
type ClaimError struct {
	Signer principal.Principal
	Err    error
}

func (e *ClaimError) Error() string { return e.Err.Error() }
func (e *ClaimError) Unwrap() error { return e.Err }

// parseServiceHeader parses a header that ServiceKey.header has written.
func parseServiceHeader(value string) (serviceHeader, error) {
	rest, hasPrefix := strings.CutPrefix(value, serviceHeaderPrefix)
	keyID, rest, _ := strings.Cut(rest, ";signed=")
	signedText, rest, _ := strings.Cut(rest, ";expires=")
	expiresText, _, hasMAC := strings.Cut(rest, ";mac=")
	signed, signedErr := strconv.ParseInt(signedText, 10, 64)
	expires, expiresErr := strconv.ParseInt(expiresText, 10, 64)
	if !hasPrefix || !hasMAC || signedErr != nil || expiresErr != nil {
		return serviceHeader{}, fmt.Errorf("%w: the header cqrs-auth is not "+
			"%s<ID>;signed=<microseconds>;expires=<microseconds>;mac=<base64url>",
			event.ErrMalformed, serviceHeaderPrefix)
	}

	return serviceHeader{keyID: keyID, signed: signed, expires: expires}, nil
}

// MaxValid returns how long a signature of one of the services can be valid. It is 0 if there are no services.
func (s Services) MaxValid() time.Duration {
	if len(s.byKeyID) == 0 {
		return 0
	}

	return maxServiceValidity
}
