// Package strictjson decodes JSON that callers send. A misspelt field is an error, not a missing value.
package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// ErrTrailingData reports that something follows the JSON value.
var ErrTrailingData = errors.New("there is more after the value")

// Decode decodes one JSON value into the value that into points to. Unknown fields of structs are errors, as are
// anything but white space after the value, and a key that an object has twice: a proxy that inspects the request could
// take the first one, where this package would take the last. Other errors are those of encoding/json.
func Decode(data []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return err
	}

	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return ErrTrailingData
	}

	return checkUniqueKeys(json.NewDecoder(bytes.NewReader(data)), true)
}

// checkUniqueKeys reads a valid value, and returns an error if one of its objects has a key twice. encoding/json matches the
// fields of structs without regard to case, so that does not count in the outermost object. Further in, objects can be
// maps.
func checkUniqueKeys(d *json.Decoder, outermost bool) error {
	d.UseNumber()
	open, err := d.Token()
	if _, nested := open.(json.Delim); err != nil || !nested {
		return err
	}

	seen := map[string]bool{}
	for d.More() {
		if open == json.Delim('{') {
			token, err := d.Token()
			if err != nil {
				return err
			}

			key, _ := token.(string)
			if outermost {
				key = strings.ToLower(strings.ToUpper(key))
			}
			if seen[key] {
				return &DuplicateError{Key: token.(string)}
			}

			seen[key] = true
		}

		if err := checkUniqueKeys(d, false); err != nil {
			return err
		}
	}

	_, err = d.Token()
	return err
}

// DuplicateError reports a key that an object has twice.
type DuplicateError struct{ Key string }

// Error names the key.
func (e *DuplicateError) Error() string { return fmt.Sprintf("duplicate field %.64q", e.Key) }
