package policy

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

func TestAPermitMustNameAnonymousCallers(t *testing.T) {
	var anonymous principal.Principal
	const unrestricted = `(principal, action, resource) `
	for policy, covers := range map[string]bool{
		unrestricted: false,
		unrestricted + `unless { principal in Role::"banned" }`:               false,
		unrestricted + `when { principal is User || principal is Anonymous }`: true,
		unrestricted + `when { principal == Anonymous::"anonymous" }`:         true,
		unrestricted + `when { principal in [Role::"guest", Role::"clerk"] }`: true,
		`(principal is Anonymous, action, resource)`:                          true,
		`(principal in Role::"guest", action, resource)`:                      true,
	} {
		t.Run(policy, func(t *testing.T) {
			set, err := Parse(personalVocabulary(t), []Source{{Text: []byte(`@id("a") permit ` + policy + `;`)}})
			require.NoError(t, err)
			set, err = set.WithAnonymous([]string{"guest"})
			require.NoError(t, err)
			command := &Request{Command: "Anonymize", Aggregate: "booking", Stream: "1", Facts: noFacts}
			explanation, err := set.ExplainCommand(command)
			require.NoError(t, err)

			assert.True(t, set.PublicScope(anonymous, "rooms.read").IsAll(), "a public query")
			assert.Equal(t, covers, set.Scope(anonymous, "rooms.read").IsAll(), "another query of its read model")
			assert.Equal(t, covers, set.Possible(anonymous, command.Command).Allowed, "the early check")
			assert.Equal(t, covers, set.Command(command).Allowed, "the processor's check")
			assert.Equal(t, covers, set.PermitsAnonymous())
			assert.Equal(t, covers, explanation.Allowed)
			assert.Equal(t, covers, explanation.Policies[0].Applies)
		})
	}
}

func TestAnUnrestrictedForbidCoversAnonymousCallers(t *testing.T) {
	const policies = `@id("a") permit (principal is Anonymous, action, resource);
		@id("b") forbid (principal, action, resource);`
	set, err := Parse(personalVocabulary(t), []Source{{Text: []byte(policies)}})
	require.NoError(t, err)

	assert.True(t, set.Scope(principal.Principal{}, "rooms.read").IsNone())
	command := &Request{Command: "Anonymize", Aggregate: "booking", Stream: "1", Facts: noFacts}
	assert.Equal(t, "b", set.Command(command).Policy)
}
