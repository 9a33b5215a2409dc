// Package texttest writes a sample file in the forms in which editors and shells save it.
package texttest

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// Forms returns files that must be read like text, by the name of their form. The lines of text end with LF.
func Forms(text string) map[string]string {
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"plain":            text,
		"CRLF":             windows,
		"CR":               strings.ReplaceAll(text, "\n", "\r"),
		"no final newline": strings.TrimSuffix(text, "\n"),
		"final empty line": text + "\n",
		"byte order mark":  "\ufeff" + windows,
		"UTF-16 LE":        encodeUTF16("\ufeff"+windows, binary.LittleEndian),
		"UTF-16 BE":        encodeUTF16("\ufeff"+text, binary.BigEndian),
	}
}

func encodeUTF16(text string, order binary.AppendByteOrder) string {
	var encoded []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		encoded = order.AppendUint16(encoded, unit)
	}

	return string(encoded)
}
