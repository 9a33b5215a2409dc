package causation

import (
	"regexp"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// ImportedDeadlineRow takes the place of the row in the correlation ID of a deadline's command that an import sends.
const ImportedDeadlineRow = "deadline"

// importTag matches the beginning of the IDs of an import (docs/format/records.md).
var importTag = regexp.MustCompile(`^` + wire.PermanentPrefix + `[0-9a-f]{6}\.`)

// IsImported reports whether an import has sent a command, for a row or for a deadline.
func IsImported(command *wire.Command) bool {
	if command.Deadline == "" {
		return importTag.MatchString(command.ID)
	}

	tag := importTag.FindString(command.CorrelationID)
	return tag != "" && strings.HasPrefix(command.CorrelationID[len(tag):], ImportedDeadlineRow+".")
}
