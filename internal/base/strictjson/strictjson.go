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

// Decode decodes one JSON value into the value that into points to. It rejects unknown fields of structs, anything but
// white space after the value (ErrTrailingData), and duplicate keys in an object (DuplicateError). Duplicate keys are
// dangerous because a proxy that inspects the request could use the first value, while encoding/json uses the last.
// Other errors come from encoding/json.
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

// checkUniqueKeys reads a valid JSON value, and returns an error if any object in it has a duplicate key. Keys of the
// outermost object are compared without regard to case, because encoding/json matches struct fields that way. Nested
// objects can be maps, so their keys are compared exactly.
func checkUniqueKeys(d *json.Decoder, outermost bool) error {
	d.UseNumber()
	open, err := d.Token()
	if err != nil {
		return err
	}

	if _, nested := open.(json.Delim); !nested {
		return nil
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

// DuplicateError reports a key that occurs twice in an object.
type DuplicateError struct{ Key string }

// Error names the key.
func (e *DuplicateError) Error() string { return fmt.Sprintf("duplicate field %.64q", e.Key) }
