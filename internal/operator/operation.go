package operator

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/base/apidoc"
)

// Operation is an operation for operators that a feature adds. A GET needs the permission "pipeline.read", and any
// other method needs "pipeline.repair", unless ChecksPermission is set.
type Operation struct {
	apidoc.Operation
	// ChecksPermission means that Handle checks the caller's permission itself.
	ChecksPermission bool
	// Handle returns the body of the response. args contains the variables of the path and the query parameters. ctx
	// has the author (jobs.AuthorOf).
	Handle func(ctx context.Context, args map[string]string) (any, error)
}
