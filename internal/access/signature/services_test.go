package signature

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

const jsonType = "application/json"

// newService returns a new key, and a verifier that has it with the given attributes.
func newService(t *testing.T, attributes string) (*ServiceKey, Services) {
	t.Helper()
	text := secret.GenerateText("billing-1")
	key, err := ParseServiceKey(text)
	require.NoError(t, err)

	services, err := ParseServices(secret.GenerateText("other")+";service=other\n"+text+attributes, nil)
	require.NoError(t, err)
	return key, services
}

func payment() wire.Command {
	return wire.Command{ID: "c-1", Type: "order.v1.PayOrder", Aggregate: "order", Stream: "o-1"}
}

// signAnything signs like a publisher that does not check its own command.
func signAnything(key *ServiceKey, c *wire.Command, valid time.Duration) {
	message := MessageOf(orderTopic, c, jsonType, nil)
	c.Auth = key.header(&message, time.Now().UnixMicro(), time.Now().Add(valid).UnixMicro())
}

func TestAServiceKeyProvesItsConfiguredPrincipal(t *testing.T) {
	key, services := newService(t, ";service=billing;roles=clerk,auditor;tenant=acme")
	command := payment()
	require.NoError(t, key.Sign("", &command, jsonType, []byte("{}")))
	require.True(t, HasServiceKey(&command))

	got, err := services.Verify(orderTopic, &command, jsonType, []byte("{}"), time.Now())
	require.NoError(t, err)
	require.Equal(t, principal.Principal{
		Kind: principal.Service, ID: "billing", Roles: []string{"auditor", "clerk"},
		Tenant: "acme",
	}, got)
}

// The expected header is the example in docs/format/principal.md, and was computed with Python.
func TestTheSignatureOfAServiceKeyIsStable(t *testing.T) {
	key, err := ParseServiceKey("billing-1:" + base64.StdEncoding.EncodeToString(make([]byte, 32)))
	require.NoError(t, err)

	command := payment()
	command.Time = time.Unix(1_700_000_000, 0)
	command.ExpectedVersion = new(event.Version(3))
	command.Metadata = event.Metadata{"channel": "web"}
	message := MessageOf(orderTopic, &command, "", []byte("{}"))
	require.Equal(t, "v1;service-key=billing-1;signed=1789999700000000;expires=1790000000000000;"+
		"mac=3BNlOXY1RC1qjNcN1rEQ2WkvvkAkBWLds65ULkz0Uuo",
		key.header(&message, 1_789_999_700_000_000, 1_790_000_000_000_000))
}

func TestAServiceKeyCoversTheCommand(t *testing.T) {
	key, services := newService(t, ";service=billing;tenant=*")
	for name, change := range map[string]func(*wire.Command){
		"ID":               func(c *wire.Command) { c.ID = "c-2" },
		"type":             func(c *wire.Command) { c.Type = "order.v1.CancelOrder" },
		"stream":           func(c *wire.Command) { c.Stream = "o-2" },
		"tenant":           func(c *wire.Command) { c.Tenant = "acme" },
		"time":             func(c *wire.Command) { c.Time = time.Unix(0, 0) },
		"expected version": func(c *wire.Command) { c.ExpectedVersion = new(event.Version(0)) },
		"metadata":         func(c *wire.Command) { c.Metadata = event.Metadata{"a": "b"} },
		"key":              func(c *wire.Command) { c.Auth = strings.Replace(c.Auth, "billing-1", "other", 1) },
		"spelling":         func(c *wire.Command) { c.Auth = strings.Replace(c.Auth, "expires=", "expires=0", 1) },
		"signing time":     func(c *wire.Command) { c.Auth = strings.Replace(c.Auth, "signed=", "signed=1", 1) },
		"added claim":      func(c *wire.Command) { c.Auth += ";roles=admin" },
	} {
		t.Run(name, func(t *testing.T) {
			command := payment()
			signAnything(key, &command, time.Minute)
			change(&command)
			_, err := services.Verify(orderTopic, &command, jsonType, nil, time.Now())
			require.ErrorIs(t, err, ErrSignature)
		})
	}

	command := payment()
	signAnything(key, &command, time.Minute)
	_, err := services.Verify(orderTopic, &command, jsonType, []byte("{}"), time.Now())
	require.ErrorIs(t, err, ErrSignature, "another body")

	_, err = services.Verify(orderTopic, &command, "application/protobuf", nil, time.Now())
	require.ErrorIs(t, err, ErrSignature, "another content type")
}

func TestAServiceKeyClaimsNothingOfTheApplication(t *testing.T) {
	key, services := newService(t, ";service=billing;roles=admin")
	for header, claim := range map[string]func(*wire.Command){
		"cqrs-variant":     func(c *wire.Command) { c.Variant = "fees=none@ada" },
		"cqrs-origin":      func(c *wire.Command) { c.Origin = "order/o-2/1" },
		"cqrs-deadline":    func(c *wire.Command) { c.Deadline = "payUntil" },
		"cqrs-prepared":    func(c *wire.Command) { c.Prepared = "0011223344556677" },
		"cqrs-cause":       func(c *wire.Command) { c.Cause.Reactor = "purchases" },
		"cqrs-reactions":   func(c *wire.Command) { c.Reactions = 99 },
		"cqrs-after":       func(c *wire.Command) { c.After = time.Now() },
		"cqrs-source-time": func(c *wire.Command) { c.SourceTime = time.Now() },
	} {
		t.Run(header, func(t *testing.T) {
			command := payment()
			claim(&command)
			require.ErrorIs(t, key.Sign("", &command, jsonType, nil), ErrSystemOnly)

			signAnything(key, &command, time.Minute)
			_, err := services.Verify(orderTopic, &command, jsonType, nil, time.Now())
			require.ErrorIs(t, err, ErrSystemOnly)
			require.ErrorContains(t, err, header)
		})
	}
}

func TestAServiceKeyStaysInItsTenant(t *testing.T) {
	for attributes, want := range map[string]error{
		"":               ErrOtherTenant,
		";tenant=globex": ErrOtherTenant,
		";tenant=acme":   nil,
		";tenant=*":      nil,
	} {
		key, services := newService(t, ";service=billing"+attributes)
		command := payment()
		command.Tenant = "acme"
		signAnything(key, &command, time.Minute)
		_, err := services.Verify(orderTopic, &command, jsonType, nil, time.Now())
		require.ErrorIs(t, err, want, "a key with %q", attributes)
	}
}

func TestAServiceKeyExpiresAndCanBeRevoked(t *testing.T) {
	key, services := newService(t, ";service=billing")
	command := payment()
	for valid, want := range map[time.Duration]error{-time.Second: ErrExpired, 2 * time.Hour: ErrValidTooLong} {
		signAnything(key, &command, valid)
		_, err := services.Verify(orderTopic, &command, jsonType, nil, time.Now())
		require.ErrorIs(t, err, want)
	}

	signAnything(key, &command, time.Minute)
	_, err := Services{}.Verify(orderTopic, &command, jsonType, nil, time.Now())
	require.ErrorIs(t, err, ErrUnknownKey)
}

// Otherwise the mistake would show only after a restore, which would deny all commands of the service.
func TestASigningTimeInAnotherUnitIsRefused(t *testing.T) {
	t.Parallel()
	key, services := newService(t, ";service=billing")
	command := payment()
	message := MessageOf(orderTopic, &command, jsonType, nil)
	command.Auth = key.header(&message, now.UnixMilli(), expires.UnixMicro())

	_, err := services.Verify(orderTopic, &command, jsonType, nil, now)
	require.ErrorIs(t, err, ErrValidTooLong)
}

func TestWrongServiceKeysAreRefused(t *testing.T) {
	_, systemSecret, _ := strings.Cut(secret.GenerateText("a"), ":")
	_, ownSecret, _ := strings.Cut(secret.GenerateText("a"), ":")
	system, err := ParseKeyring(secret.GenerateText("new") + ",old:" + systemSecret)
	require.NoError(t, err)

	key := "k:" + ownSecret
	for text, want := range map[string]string{
		key:                                       "must have the form",
		key + "; service=a":                       "without spaces",
		key + ";service=a;role=clerk":             "must have the form",
		key + ";service=a;tenant=":                "must have the form",
		key + ";service=a;service=b":              "must have the form",
		key + ";service=cli":                      "a service of cqrsflow",
		key + ";service=inbound.bank":             "the name of a service",
		key + ";service=a;roles=Clerk":            "up to 16 roles",
		key + ";service=a;tenant=a/b":             "tenant",
		ownSecret + ";service=a":                  "has no ID",
		"k:c2hvcnQ=;service=a":                    "at least 32",
		"k:" + systemSecret + ";service=a":        "same secret as old in principal.keys",
		key + ";service=a " + key + ";service=b":  "entry 2: the key k is listed twice",
		key + ";service=a l" + key + ";service=b": "same secret as the key k",
		key + ";service=a,l" + key + ";service=b": "must have the form",
		key + ";service=a;roles=b,l" + key:        "up to 16 roles",
	} {
		_, err := ParseServices(text, system)
		require.ErrorIs(t, err, event.ErrConfig, want)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), ownSecret[:16])
		require.NotContains(t, err.Error(), systemSecret[:16])
	}
}
