package mirror

import "github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"

// These aliases let benchmarks and tests send documents directly.
type (
	Client       = elastic.Client
	ClientConfig = elastic.Config
	Bulk         = elastic.Bulk
	Row          = elastic.Row
)

// Connect returns a Client, and AppendDocument converts a Row to a JSON document.
var (
	Connect        = elastic.Connect
	AppendDocument = elastic.AppendDocument
)
