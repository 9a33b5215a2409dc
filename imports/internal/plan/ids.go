package plan

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// IDs derives the permanent IDs of an import's commands. The derivation must never change, or rows would take effect
// again (docs/format/records.md).
//
// A command's ID has the form "once:<import>.<row>.<type>.<index>". So the history finds the commands of an import, and
// those of a row, by the beginning of their IDs, whatever their streams and types were. Through the correlation IDs,
// that beginning also marks all that follows from them.
type IDs struct{ name, prefix string }

// IDsOf returns the IDs of the import with a name.
func IDsOf(name string) IDs { return IDs{name: name, prefix: wire.PermanentPrefix + tagOf(name)} }

// Prefix returns the part that all IDs have before their first dot.
func (ids IDs) Prefix() string { return ids.prefix }

// OfRow returns the ID of the rows with a key.
func (ids IDs) OfRow(key string) string {
	return ids.prefix + "." + strings.TrimPrefix(wire.PermanentID("import", ids.name, key), wire.PermanentPrefix)
}

// OfCommand returns the ID of a row's command. index counts the row's earlier commands of that type to the same stream.
func (ids IDs) OfCommand(row, commandType string, index int) string {
	return row + "." + tagOf(commandType) + "." + strconv.Itoa(index)
}

// RowOf returns the ID of the row if a command ID belongs to this import.
func (ids IDs) RowOf(commandID string) (row string, isOwn bool) {
	prefix, rest, _ := strings.Cut(commandID, ".")
	if prefix != ids.prefix {
		return "", false
	}

	hash, _, _ := strings.Cut(rest, ".")
	return prefix + "." + hash, true
}

func tagOf(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:3])
}
