package planted

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/url"
	"strings"
)

// Values maps a description to the encoded forms of a value that must not be stored anywhere.
type Values map[string][][]byte

// Add adds a value in every form in which it may be stored: unchanged, in hexadecimal, URL-encoded, and as part of a
// longer base64 text.
func (v Values) Add(description string, value []byte) {
	forms := [][]byte{value, []byte(hex.EncodeToString(value)), []byte(url.QueryEscape(string(value)))}
	for shift := range 3 { // the value can begin at any of the three bytes of a base64 group
		padded := append(make([]byte, shift), value...)
		// Keep only the characters that do not depend on the bytes before and after the value. A byte has 8 bits, and a
		// character encodes 6 bits. Round the start up and the end down.
		first := (shift*8 + 5) / 6
		last := len(padded) * 8 / 6
		for _, enc := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
			forms = append(forms, []byte(enc.EncodeToString(padded)[first:last]))
		}
	}

	v[description] = append(v[description], forms...)
}

// AddToken adds the secret part of a token, encoded and decoded. For an access token that is the signature, since the
// header and the claims are not secret.
func (v Values) AddToken(description, text string) error {
	secret, _, _ := strings.Cut(strings.TrimPrefix(text, "cqrt_"), ".")
	if description == "access token" {
		secret = text[strings.LastIndexByte(text, '.')+1:]
	}

	raw, err := base64.RawURLEncoding.DecodeString(secret)
	if err != nil {
		return fmt.Errorf("the %s: %w", description, err)
	}

	const minSecretBytes = 32
	if len(raw) < minSecretBytes {
		return fmt.Errorf("the %s has %d bytes", description, len(raw))
	}

	v.Add(description, []byte(secret))
	v.Add(description, raw)
	return nil
}

// In returns the descriptions of the values that data contains.
func (v Values) In(data []byte) (found []string) {
	for description, forms := range v {
		for _, form := range forms {
			if bytes.Contains(data, form) {
				found = append(found, description)
				break
			}
		}
	}

	return found
}
