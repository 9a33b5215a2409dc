package mirror

import "github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"

// What benchmarks and tests need to send documents themselves.
type (
	Client       = elastic.Client
	ClientConfig = elastic.Config
	Bulk         = elastic.Bulk
	Row          = elastic.Row
)

// Connect returns a Client; AppendDocument renders a Row.
var (
	Connect        = elastic.Connect
	AppendDocument = elastic.AppendDocument
)
