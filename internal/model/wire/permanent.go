package wire

import (
	"strings"

	"github.com/google/uuid"
)

// PermanentPrefix begins a permanent command ID. Once a command with such an ID has appended events, the processor
// recognizes its repetitions without a time limit (ADR 73). The mark is part of the ID, so signatures, events
// and backups contain it.
const PermanentPrefix = "once:"

// IsPermanentID reports whether a command ID is permanent.
func IsPermanentID(id string) bool { return strings.HasPrefix(id, PermanentPrefix) }

// permanentNamespace must never change, or the commands of earlier inputs would take effect again.
var permanentNamespace = uuid.MustParse("3b0e5d7a-91c4-4f26-8a6d-5e2f0c7b19d4")

// PermanentID returns the prefix and a UUIDv5 (RFC 9562) of the parts, which are separated by zero bytes. The first
// part is the kind of the sender. Only the last part may contain a zero byte. docs/format/records.md lists the parts.
func PermanentID(parts ...string) string {
	return PermanentPrefix + uuid.NewSHA1(permanentNamespace, []byte(strings.Join(parts, "\x00"))).String()
}
