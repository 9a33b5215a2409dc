package plan

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// IDs derives the permanent IDs of an import's commands. The derivation must never change, or rows would take effect
// again (docs/format/records.md).
//
// A command's ID has the form "<row>.<import>.<type>.<index>". It begins with the ID of its row, so the history finds
// all commands of a row, whatever their streams and types were. The second part marks the commands of this import,
// and through their correlation IDs, all that follows from them.
type IDs struct{ name, tag string }

// IDsOf returns the IDs of the import with a name.
func IDsOf(name string) IDs { return IDs{name: name, tag: tagOf(name)} }

// OfRow returns the ID of the rows with a key.
func (ids IDs) OfRow(key string) string { return wire.PermanentID("import", ids.name, key) }

// OfCommand returns the ID of a row's command. index counts the row's earlier commands of that type to the same stream.
func (ids IDs) OfCommand(row, commandType string, index int) string {
	return row + "." + ids.tag + "." + tagOf(commandType) + "." + strconv.Itoa(index)
}

// RowOf returns the ID of the row if a command ID belongs to this import.
func (ids IDs) RowOf(commandID string) (row string, isOwn bool) {
	row, rest, _ := strings.Cut(commandID, ".")
	tag, _, _ := strings.Cut(rest, ".")
	return row, tag == ids.tag && wire.IsPermanentID(row)
}

func tagOf(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:3])
}
