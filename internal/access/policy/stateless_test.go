package policy

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Each rule is tried with requests that differ in everything that a policy can read. A remembered decision must equal
// that of a complete evaluation.
func TestRememberedDecisionsEqualEvaluations(t *testing.T) {
	const clerks = `@id("clerks") permit (principal in Role::"clerk", action, resource); `
	const forbid = `@id("rule") forbid (principal, action == Action::"order.v1.PayOrder", `
	for _, rule := range []string{
		``,
		forbid + `resource) when { context.backdated };`,
		forbid + `resource) when { principal == User::"bob" };`,
		forbid + `resource == order::"o-2");`,
		forbid + `resource is order) when { resource.exists };`,
		forbid + `resource) when { resource.totalCents > 100 };`,
		forbid + `resource) when { resource.owner == principal };`,
		forbid + `resource) when { context.tenant == "acme" };`,
		forbid + `resource) when { context.backdated && context has owner };`,
		forbid + `resource) when { order::"o-2".exists };`,
		`@id("rule") permit (principal, action == Action::"order.v1.PayOrder", resource) when { resource.exists };`,
	} {
		set := parse(t, clerks+rule)
		for _, r := range variedRequests() {
			eval, err := set.vocabulary.commandEvaluation(r, nil, nil)
			require.NoError(t, err)
			require.Equal(t, set.applyingTo(r.Principal).decide(eval), set.Command(r), "%s\n%+v", rule, r)
		}
	}
}

func variedRequests() (requests []*Request) {
	changes := []func(*Request){
		func(*Request) {},
		func(r *Request) { r.Backdated = true },
		func(r *Request) { r.Stream = "o-2" },
		func(r *Request) { r.Tenant = "acme" },
		func(r *Request) { r.Facts().Attributes["totalCents"] = int64(500) },
		withNewOwner("ada"),
		func(r *Request) { r.Command = "order.v1.ShipOrder" },
	}
	for _, sender := range []principal.Principal{clerk, user("cy", "clerk"), user("bob"), stranger, anonymous} {
		for _, owner := range []string{"", "bob"} {
			for _, first := range changes {
				for _, second := range changes {
					requests = append(requests, orderRequest(sender, "PayOrder", owner, first, second))
				}
			}
		}
	}

	return requests
}

func TestOnlyDecisionsByRoleAreRemembered(t *testing.T) {
	set := builtIn(t)
	require.True(t, set.decideStateless(orderRequest(clerk, "PayOrder", "ada")).isValid, "a clerk")
	require.False(t, set.decideStateless(orderRequest(customer, "PayOrder", "ada")).isValid, "a customer")
}

func TestFactsAreComputedOnlyIfAPolicyReadsTheStream(t *testing.T) {
	set := builtIn(t)
	callsFor := func(sender principal.Principal) (calls int) {
		request := orderRequest(sender, "PayOrder", "ada")
		facts := request.Facts()
		request.Facts = func() aggregates.Facts {
			calls++
			return facts
		}

		require.True(t, set.Command(request).Allowed)
		return calls
	}

	require.Zero(t, callsFor(clerk), "a clerk")
	require.Equal(t, 1, callsFor(customer), "a customer")
}

func BenchmarkCommand(b *testing.B) {
	for name, sender := range map[string]principal.Principal{"by role": clerk, "by owner": customer} {
		set := builtIn(b)
		request := orderRequest(sender, "PayOrder", "ada")
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				set.Command(request)
			}
		})
	}
}
