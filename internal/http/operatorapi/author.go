package operatorapi

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// AuthorParam describes the header that WithAuthor reads.
var AuthorParam = api.HeaderParam(jobs.AuthorHeader,
	"The name under which a change is recorded. It is required with the operator's token.")

// SharedToken is the principal of the operator's token. It does not tell who has used that token.
var SharedToken = principal.Principal{Kind: principal.Service, ID: "cli"}

func hasSharedToken(caller principal.Principal) bool {
	return caller.OutsideTenant().String() == SharedToken.String()
}

// WithAuthor returns the context of a request, with the author under whom its changes are recorded. A caller without a
// principal of its own has only the claimed name, so the change fails without that name.
func WithAuthor(call *api.Call) context.Context {
	ctx := call.Request.Context()
	author := jobs.Author{Claimed: call.Request.Header.Get(jobs.AuthorHeader)}
	caller := principal.FromContext(ctx).OutsideTenant()
	if caller.Kind != principal.Anonymous && !hasSharedToken(caller) {
		author.Principal = caller.String()
	}

	return jobs.WithAuthor(ctx, author)
}
