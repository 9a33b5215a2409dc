package server

import (
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor"
)

// Authorizer authorizes the commands of a command processor with policies.
type Authorizer struct{ Policies *policy.Engine }

// Authorize implements processor.Authorizer.
func (a Authorizer) Authorize(request *processor.AuthorizationRequest) processor.Decision {
	decision := a.Policies.Command(policyRequestOf(request))
	return processor.Decision{Allowed: decision.Allowed, Policy: decision.Policy}
}

var _ processor.HoldFinder = Authorizer{}

// FindHold implements processor.HoldFinder.
func (a Authorizer) FindHold(request *processor.AuthorizationRequest) (id string, isHeld bool) {
	decision := a.Policies.Command(policyRequestOf(request))
	return decision.Policy, decision.IsForbidden()
}

func policyRequestOf(request *processor.AuthorizationRequest) *policy.Request {
	return &policy.Request{
		Principal: request.Principal,
		Command:   request.Command,
		Tenant:    request.Tenant,
		Aggregate: request.Aggregate,
		Stream:    request.Stream,
		Exists:    request.Exists,
		Facts:     request.Facts,
		Backdated: request.Backdated,
		Body:      request.Body,
	}
}
