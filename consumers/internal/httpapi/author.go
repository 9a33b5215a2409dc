package httpapi

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// sharedToken is the principal of the operator's token. It does not tell who has used that token.
var sharedToken = principal.Principal{Kind: principal.Service, ID: "cli"}

func hasSharedToken(caller principal.Principal) bool {
	return caller.OutsideTenant().String() == sharedToken.String()
}

// withAuthor returns the context of a request, with the author under whom its changes are recorded. A caller without a
// principal of its own has only the claimed name, so the change fails without that name.
func withAuthor(call *api.Call) context.Context {
	ctx := call.Request.Context()
	author := jobs.Author{Claimed: call.Request.Header.Get(jobs.AuthorHeader)}
	caller := principal.FromContext(ctx).OutsideTenant()
	if caller.Kind != principal.Anonymous && !hasSharedToken(caller) {
		author.Principal = caller.String()
	}

	return jobs.WithAuthor(ctx, author)
}
