// Package strictjson decodes JSON from callers and from other systems. It rejects documents that encoding/json would
// silently read differently than their author meant.
package strictjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"

	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
)

// ErrTrailingData reports that something follows the JSON value.
var ErrTrailingData = errors.New("there is more after the value")

// callerOptions are the rules of encoding/json, without those that silently discard or replace a value.
var callerOptions = jsonv2.JoinOptions(
	json.DefaultOptionsV1(),
	json.ReportErrorsWithLegacySemantics(false), // They do not name a duplicate key.
	jsonv2.RejectUnknownMembers(true),
	jsontext.AllowDuplicateNames(false),
	jsontext.AllowInvalidUTF8(false),
)

// Decode decodes one JSON value into target, which must be a pointer. It rejects unknown fields of structs, anything
// but white space after the value (ErrTrailingData), and two keys for one field or map entry (DuplicateError). These
// are dangerous because a proxy that inspects the request could use the first value, while encoding/json uses the last.
// It also rejects what CheckUnicode rejects. Other errors come from encoding/json.
func Decode(data []byte, target any) error {
	strictErr := jsonv2.Unmarshal(data, target, callerOptions)
	if strictErr == nil {
		return nil
	}

	// Unlike version 2, encoding/json continues after a wrong member, so that the caller can use the other fields.
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(target); err != nil {
		return Shorten(err)
	}

	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return ErrTrailingData
	}

	syntax, ok := errors.AsType[*jsontext.SyntacticError](strictErr)
	if ok && errors.Is(syntax, jsontext.ErrDuplicateName) {
		return &DuplicateError{Key: syntax.JSONPointer.LastToken()}
	}

	return cmp.Or(CheckUnicode(data), Shorten(strictErr))
}

// Shorten returns a decoder's error without the end of a long text. Decoders quote names and values in full.
func Shorten(err error) error {
	const maxBytes = 1000
	text := err.Error()
	if len(text) <= maxBytes {
		return err
	}

	return errors.New(bounded.Abbreviate(text, maxBytes))
}

// CheckUnicode returns an error if a valid JSON value contains invalid UTF-8 or half a surrogate pair. encoding/json
// replaces both by U+FFFD, so that different IDs or passwords would become equal.
func CheckUnicode(data []byte) error {
	if !jsontext.Value(data).IsValid(jsontext.AllowDuplicateNames(true)) {
		return errors.New("a string is not valid Unicode")
	}

	return nil
}

// DuplicateError reports a key that occurs twice in an object.
type DuplicateError struct{ Key string }

// Error names the key.
func (e *DuplicateError) Error() string { return fmt.Sprintf("duplicate field %.64q", e.Key) }
