package totp

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/base32"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/pquerna/otp"
	"github.com/pquerna/otp/hotp"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// Codes use HMAC-SHA-1 (RFC 6238), because authenticator apps support it. Collisions in SHA-1 do not break HMAC-SHA-1.

const (
	// SeedBytes is the length of a seed: 160 bits, as RFC 4226 recommends.
	SeedBytes = 20
	// Digits is the number of digits of a code.
	Digits = 6
	// Period is the length of a time step, for which a code is current.
	Period = 30 * time.Second
	// Skew is how many steps the device's clock may be ahead or behind.
	Skew = 1
)

// Seed is the secret that the device and the server share. It is masked wherever it is printed.
type Seed struct{ bytes secret.Bytes }

// NewSeed returns a random seed.
func NewSeed() Seed {
	b := make([]byte, SeedBytes)
	_, _ = rand.Read(b) // never fails
	return Seed{secret.Of(b)}
}

// ParseSeed is the inverse of Seed.Bytes. Its error wraps event.ErrUndecodable.
func ParseSeed(b []byte) (Seed, error) {
	if len(b) != SeedBytes {
		return Seed{}, fmt.Errorf("%w: a TOTP seed has %d bytes; it must have %d",
			event.ErrUndecodable, len(b), SeedBytes)
	}

	return Seed{secret.Of([]byte(string(b)))}, nil
}

// Bytes returns a copy of the seed, to be encrypted and stored.
func (s Seed) Bytes() []byte { return []byte(string(s.bytes.Reveal())) }

// String returns secret.Masked.
func (Seed) String() string { return secret.Masked }

// MarshalText returns secret.Masked.
func (Seed) MarshalText() ([]byte, error) { return []byte(secret.Masked), nil }

// Base32 returns the seed for typing it into an app that cannot scan a QR code.
func (s Seed) Base32() string {
	return base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(s.bytes.Reveal())
}

// URI returns the contents of the QR code: otpauth://totp/<issuer>:<account>?secret=…. It is a secret. An issuer or an
// account with a colon would be ambiguous, and fails with event.ErrInvalid.
func (s Seed) URI(issuer, account string) (secret.Text, error) {
	for field, value := range map[string]string{"issuer": issuer, "account": account} {
		if value == "" || strings.Contains(value, ":") {
			return secret.Text{}, fmt.Errorf(
				"%w: the %s of a TOTP key is %q; it must not be empty or contain a colon",
				event.ErrInvalid, field, value)
		}
	}

	// The library's Key.URL does not escape an ampersand in the issuer. QueryEscape turns a space into +, which apps
	// would display.
	query := fmt.Sprintf("secret=%s&issuer=%s&algorithm=SHA1&digits=%d&period=%d", s.Base32(),
		strings.ReplaceAll(url.QueryEscape(issuer), "+", "%20"), Digits, int(Period.Seconds()))
	return secret.Of("otpauth://totp/" + url.PathEscape(issuer) + ":" + url.PathEscape(account) + "?" + query), nil
}

// Step returns the time step that contains t: the number of whole Periods since 1970.
func Step(t time.Time) int64 { return t.Unix() / int64(Period.Seconds()) }

// Verify reports whether code belongs to a step that is later than lastStep and at most Skew steps away from now, and
// returns that step. Callers must record the step of an accepted code and pass it as lastStep from then on. A code then
// works only once, and earlier codes stop working. lastStep is 0 before the first code. Spaces in the code are ignored.
// All steps are computed and compared in constant time.
func Verify(seed Seed, code string, now time.Time, lastStep int64) (step int64, ok bool) {
	code = strings.ReplaceAll(code, " ", "")
	// Check the latest step first. If two steps have the same code, the earlier step is returned, and the later step
	// can still be used.
	for candidate := Step(now) + Skew; candidate >= Step(now)-Skew; candidate-- {
		expected := hotpCode(seed.bytes.Reveal(), candidate, Digits)
		same := subtle.ConstantTimeCompare([]byte(expected), []byte(code)) == 1
		if same && candidate > lastStep {
			step, ok = candidate, true
		}
	}

	return step, ok
}

// Code returns the seed's code at a time, as the user's device shows it.
func Code(seed Seed, t time.Time) string { return hotpCode(seed.bytes.Reveal(), Step(t), Digits) }

// hotpCode returns the HOTP value (RFC 4226, 5.3).
func hotpCode(seed []byte, counter int64, digits int) string {
	// GenerateCodeCustom fails only for invalid base32.
	code, _ := hotp.GenerateCodeCustom(base32.StdEncoding.EncodeToString(seed), uint64(counter),
		hotp.ValidateOpts{Digits: otp.Digits(digits)})
	return code
}
