package planted

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/url"
	"strings"
)

// Values are values that must not be found anywhere, by their descriptions.
type Values map[string][][]byte

// Add adds a value in every form in which it may be stored: as it is, in hexadecimal, URL-encoded, and as part of
// something in base64.
func (v Values) Add(what string, value []byte) {
	forms := [][]byte{value, []byte(hex.EncodeToString(value)), []byte(url.QueryEscape(string(value)))}
	for shift := range 3 { // it can begin at any of three positions in a base64 group
		padded := append(make([]byte, shift), value...)
		first, last := (shift*8+5)/6, len(padded)*8/6
		for _, enc := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
			forms = append(forms, []byte(enc.EncodeToString(padded)[first:last]))
		}
	}

	v[what] = append(v[what], forms...)
}

// AddToken adds the secret part of a token, encoded and decoded. For an access token that is the signature, since the
// header and the claims are not secret.
func (v Values) AddToken(what, text string) error {
	secret, _, _ := strings.Cut(strings.TrimPrefix(text, "cqrt_"), ".")
	if what == "access token" {
		secret = text[strings.LastIndexByte(text, '.')+1:]
	}

	raw, err := base64.RawURLEncoding.DecodeString(secret)
	if err != nil {
		return fmt.Errorf("the %s: %w", what, err)
	}
	if len(raw) < 32 {
		return fmt.Errorf("the %s has %d bytes", what, len(raw))
	}

	v.Add(what, []byte(secret))
	v.Add(what, raw)
	return nil
}

// In returns the descriptions of the values that data contains.
func (v Values) In(data []byte) (found []string) {
	for what, forms := range v {
		for _, form := range forms {
			if bytes.Contains(data, form) {
				found = append(found, what)
				break
			}
		}
	}

	return found
}
