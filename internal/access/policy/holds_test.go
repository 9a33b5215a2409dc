package policy

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// personalVocabulary has bookings, which belong to tenants, shared guests, and rooms without personal fields.
func personalVocabulary(t *testing.T) *Vocabulary {
	funcs := aggregates.Funcs{Initial: func() any { return nil }}
	commands := []aggregates.Command{{Type: "Anonymize"}}
	vocabulary, err := NewVocabulary([]*aggregates.Type{
		{Name: "booking", Plural: "bookings", Personal: true, Tenanted: true, Funcs: funcs, Commands: commands},
		{Name: "guest", Plural: "guests", Personal: true, Funcs: funcs},
		{Name: "room", Plural: "rooms", Funcs: funcs},
	})
	require.NoError(t, err)
	return vocabulary
}

// parseWithPersonalData parses a policy beside one that permits everything.
func parseWithPersonalData(t *testing.T, policy string) (*Set, error) {
	text := `@id("all") permit (principal is Anonymous, action, resource); @id("hold") ` + policy
	return Parse(personalVocabulary(t), []Source{{Name: "hold.cedar", Text: []byte(text)}})
}

func TestHoldCoversOneStream(t *testing.T) {
	for command, policy := range map[string]string{
		personal.ForgetType: `forbid (principal, action, resource == PersonalData::"acme/booking/1");`,
		"Anonymize":         `forbid (principal, action, resource == booking::"1") when { context.tenant == "acme" };`,
	} {
		t.Run(command, func(t *testing.T) {
			set, err := parseWithPersonalData(t, policy)
			require.NoError(t, err)
			for tenant, want := range map[string]bool{"acme": false, "globex": true} {
				request := &Request{Command: command, Tenant: tenant, Aggregate: "booking", Stream: "1", Facts: noFacts}
				require.Equal(t, want, set.Command(request).Allowed, "the decision in %s", tenant)
			}
		})
	}
}

func TestPolicyForTheStreamItselfIsAHold(t *testing.T) {
	for _, policy := range []string{
		`forbid (principal, action, resource == booking::"1");`,
		`forbid (principal, action == Action::"cqrsflow.v1.Forget", resource) when { resource == booking::"1" };`,
	} {
		set, err := parseWithPersonalData(t, policy)
		require.NoError(t, err)
		for stream, want := range map[event.StreamID]bool{"1": false, "2": true} {
			request := &Request{
				Command:   personal.ForgetType,
				Tenant:    "acme",
				Aggregate: "booking",
				Stream:    stream,
				Facts:     noFacts,
			}
			require.Equal(t, want, set.Command(request).Allowed, "the erasure of %s with %s", stream, policy)
		}
	}
}

func TestHoldMustNameAStream(t *testing.T) {
	for _, id := range []string{"1", "booking/1", "acme/guest/1", "acme/boking/1", "room/1", "guest/", "/booking/1"} {
		t.Run(id, func(t *testing.T) {
			for _, policy := range []string{
				`forbid (principal, action, resource == PersonalData::"` + id + `");`,
				`forbid (principal, action, resource is PersonalData)
					when { resource in [PersonalData::"guest/1", PersonalData::"` + id + `"] };`,
			} {
				_, err := parseWithPersonalData(t, policy)
				require.ErrorIs(t, err, event.ErrConfig)
				require.ErrorContains(t, err, `write "TENANT/booking/ID" or "guest/ID"`)
			}
		})
	}
}
