// Package terminal keeps foreign text from controlling the terminal on which it is shown.
package terminal

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Escaping returns a writer that replaces control characters with escape sequences such as \u001b, and bytes that are
// not UTF-8 with \ufffd. JSON has such characters only in strings, so it stays valid and keeps its values.
//
// Each call of Write must contain whole characters, and results in one call of w.Write.
func Escaping(w io.Writer) io.Writer { return writer{Unwrap(w)} }

// Unwrap returns the writer behind a result of [Escaping], for code that controls the terminal on purpose. It returns
// other writers unchanged.
func Unwrap(w io.Writer) io.Writer {
	if escaping, ok := w.(writer); ok {
		return escaping.out
	}

	return w
}

// OneLine replaces each run of white space with one space. A writer cannot tell the line breaks and tabs of foreign
// text from those of the layout, so text in a table needs this, too.
func OneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

type writer struct{ out io.Writer }

func (w writer) Write(text []byte) (int, error) {
	if _, err := w.out.Write(escape(text)); err != nil {
		return 0, err
	}

	return len(text), nil
}

func escape(text []byte) []byte {
	if utf8.Valid(text) && !bytes.ContainsFunc(text, isControl) {
		return text
	}

	var escaped []byte
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if isInvalid := r == utf8.RuneError && size == 1; isInvalid || isControl(r) {
			for _, unit := range utf16.AppendRune(nil, r) {
				escaped = fmt.Appendf(escaped, `\u%04x`, unit)
			}
		} else {
			escaped = append(escaped, text[:size]...)
		}

		text = text[size:]
	}

	return escaped
}

// isControl reports whether r can give orders to a terminal, or can reorder or hide text.
func isControl(r rune) bool {
	switch {
	case r < utf8.RuneSelf:
		return unicode.IsControl(r) && r != '\n' && r != '\t'
	case unicode.Is(unicode.Join_Control, r): // Persian, Indic scripts and emoji need these.
		return false
	}

	return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}
