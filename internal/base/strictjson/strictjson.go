// Package strictjson decodes JSON from callers and from other systems. It rejects documents that encoding/json would
// silently read differently than their author meant.
package strictjson

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strings"
)

// ErrTrailingData reports that something follows the JSON value.
var ErrTrailingData = errors.New("there is more after the value")

// Decode decodes one JSON value into target, which must be a pointer. It rejects unknown fields of structs, anything
// but white space after the value (ErrTrailingData), and duplicate keys in an object (DuplicateError). Duplicate keys
// are dangerous because a proxy that inspects the request could use the first value, while encoding/json uses the last.
// It also calls CheckUnicode. Other errors come from encoding/json.
func Decode(data []byte, target any) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(target); err != nil {
		return Shorten(err)
	}

	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return ErrTrailingData
	}

	if err := checkUniqueKeys(data); err != nil {
		return err
	}

	return CheckUnicode(data)
}

// Shorten returns a decoder's error without the end of a long text. Decoders quote names and values in full.
func Shorten(err error) error {
	const maxBytes = 1000
	text := err.Error()
	if len(text) <= maxBytes {
		return err
	}

	return errors.New(strings.ToValidUTF8(text[:maxBytes], "") + "…")
}

// CheckUnicode returns an error if a valid JSON value contains invalid UTF-8 or half a surrogate pair. encoding/json
// replaces both by U+FFFD, so that different IDs or passwords would become equal.
func CheckUnicode(data []byte) error {
	if !jsontext.Value(data).IsValid(jsontext.AllowDuplicateNames(true)) {
		return errors.New("a string is not valid Unicode")
	}

	return nil
}

// checkUniqueKeys reads a valid JSON value, and returns an error if any object in it has a duplicate key. Keys of the
// outermost object are compared without regard to case, because encoding/json matches struct fields that way. Nested
// objects can be maps, so their keys are compared exactly.
func checkUniqueKeys(data []byte) error {
	decoder := jsontext.NewDecoder(bytes.NewBuffer(data), jsontext.AllowInvalidUTF8(true))
	outermostKeys := map[string]bool{}
	for {
		token, err := decoder.ReadToken()
		if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok && errors.Is(err, jsontext.ErrDuplicateName) {
			return &DuplicateError{Key: syntax.JSONPointer.LastToken()}
		}
		if err != nil || decoder.StackDepth() == 0 {
			return err
		}

		kind, tokens := decoder.StackIndex(1)
		if isOutermostKey := decoder.StackDepth() == 1 && kind == '{' && tokens%2 == 1; isOutermostKey {
			// Converting twice also unifies letters with two lower-case forms, such as s and ſ.
			key := strings.ToLower(strings.ToUpper(token.String()))
			if outermostKeys[key] {
				return &DuplicateError{Key: token.String()}
			}

			outermostKeys[key] = true
		}
	}
}

// DuplicateError reports a key that occurs twice in an object.
type DuplicateError struct{ Key string }

// Error names the key.
func (e *DuplicateError) Error() string { return fmt.Sprintf("duplicate field %.64q", e.Key) }
