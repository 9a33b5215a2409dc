package causation

import (
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// ImportedDeadlineRow takes the place of the row in the correlation ID of a deadline's command that an import sends.
const ImportedDeadlineRow = "deadline"

// rowOfImport returns the part of an ID after "once:<name>." if it has the form of an import's
// (docs/format/records.md).
func rowOfImport(id string) (rest string, isImported bool) {
	const nameLength = 6
	id, isPermanent := strings.CutPrefix(id, wire.PermanentPrefix)
	name, rest, hasDot := strings.Cut(id, ".")
	return rest, isPermanent && hasDot && len(name) == nameLength
}

// IsImported reports whether an import has sent a command, for a row or for a deadline.
func IsImported(command *wire.Command) bool {
	if command.Deadline == "" {
		_, isImported := rowOfImport(command.ID)
		return isImported
	}

	rest, isImported := rowOfImport(command.CorrelationID)
	return isImported && strings.HasPrefix(rest, ImportedDeadlineRow+".")
}
