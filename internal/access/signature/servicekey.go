package signature

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// serviceHeaderPrefix begins the header cqrs-auth of a command that a service key has signed:
//
//	v1;service-key=billing-1;signed=1789999700123456;expires=1790000000123456;mac=<base64url>
//
// The header names no principal, so the holder of the key has no way to claim one.
const serviceHeaderPrefix = version + ";service-key="

// serviceHeader contains the values of that header, except for the MAC. The times are in microseconds since 1970.
type serviceHeader struct {
	keyID           string
	signed, expires int64
}

// signedByService is the first text in the input of a service key's HMAC.
const signedByService = "cqrsflow service key v1"

// ServiceKey signs the commands of one service outside the application. The application's setting
// principal.service_keys determines the service's name, roles and tenant. Create it with [ParseServiceKey]. It is
// immutable and safe for concurrent use.
type ServiceKey struct {
	id     string
	secret secret.Bytes
}

// ParseServiceKey parses a key of the form "<id>:<base64 of at least 32 bytes>". Errors wrap [event.ErrConfig] and
// never contain the key.
func ParseServiceKey(text string) (*ServiceKey, error) {
	key, err := parseServiceKey(text)
	if err != nil {
		return nil, fmt.Errorf("%w: the service key: %w", event.ErrConfig, err)
	}

	return key, nil
}

func parseServiceKey(text string) (*ServiceKey, error) {
	if strings.ContainsAny(text, ",;") {
		return nil, fmt.Errorf("it must be a single key, <id>:<base64>, without %q and %q", ",", ";")
	}

	keys, err := secret.ParseKeys(text)
	if err != nil {
		return nil, err
	}

	id, key := keys.Current()
	return &ServiceKey{id: id, secret: secret.Of(key)}, nil
}

// Sign sets c.Auth to a signature that is valid for [DefaultValid], in the system whose topics have the given prefix.
// The command, including its ID and its aggregate type, and its body must be exactly as they will be published. The
// error is [ErrSystemOnly] if the command has a field that only the application may set.
func (k *ServiceKey) Sign(prefix string, c *wire.Command, contentType string, body []byte) error {
	if err := checkSystemFields(c); err != nil {
		return err
	}

	message := MessageOf(wire.CommandsTopic(prefix, c.Address().Log()), c, contentType, body)
	now := time.Now()
	c.Auth = k.header(&message, now.UnixMicro(), now.Add(DefaultValid).UnixMicro())
	return nil
}

// header returns the value of cqrs-auth. The times are in microseconds since 1970.
//
// The input of the HMAC consists only of texts, so that a publisher in another language needs only a few lines. See
// docs/format/principal.md.
func (k *ServiceKey) header(m *Message, signed, expires int64) string {
	signedText := strconv.FormatInt(signed, 10)
	expiresText := strconv.FormatInt(expires, 10)
	var expectedVersion string
	if m.ExpectedVersion != nil {
		expectedVersion = strconv.FormatInt(int64(*m.ExpectedVersion), 10)
	}

	var input []byte
	for _, text := range []string{
		signedByService, k.id, signedText, expiresText, m.Topic, m.CommandID, m.Type, string(m.Stream), m.ContentType,
		microsText(m.Time), expectedVersion, m.Metadata, string(m.Body),
	} {
		input = appendText(input, text)
	}

	sum := hmac.New(sha256.New, k.secret.Reveal())
	sum.Write(input)
	mac := base64.RawURLEncoding.EncodeToString(sum.Sum(nil))
	return serviceHeaderPrefix + k.id + ";signed=" + signedText + ";expires=" + expiresText + ";mac=" + mac
}

// ErrSystemOnly means that a command of a [Service] has a header that only the application may set. It wraps
// [event.ErrInvalid].
var ErrSystemOnly = fmt.Errorf("%w: the record has a header that only the application may set", event.ErrInvalid)

// checkSystemFields returns ErrSystemOnly, with the name of the header, if a command has a field with which the
// application's own parts influence a decision or its reactions.
func checkSystemFields(c *wire.Command) error {
	var header string
	switch {
	case c.Variant != "":
		header = "cqrs-variant"
	case c.Origin != "":
		header = "cqrs-origin"
	case c.Deadline != "":
		header = "cqrs-deadline"
	case c.Prepared != "":
		header = "cqrs-prepared"
	case c.Cause != wire.Cause{}:
		header = "cqrs-cause"
	case c.Reactions != 0:
		header = "cqrs-reactions"
	case !c.After.IsZero():
		header = "cqrs-after"
	case !c.SourceTime.IsZero():
		header = "cqrs-source-time"
	case c.ReadAgain:
		header = "cqrs-read-again"
	default:
		return nil
	}

	return fmt.Errorf("%w: remove %s", ErrSystemOnly, header)
}
