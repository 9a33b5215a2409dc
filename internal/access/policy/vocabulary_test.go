package policy

import (
	"errors"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// aggregate returns a type with these attributes, whatever its state.
func aggregate(t *testing.T, name string, attributes map[string]any) *aggregates.Type {
	t.Helper()
	return &aggregates.Type{
		Name:     name,
		Plural:   name + "s",
		Commands: []aggregates.Command{{Type: name + ".v1.Do", Name: "do"}},
		Funcs: aggregates.Funcs{
			Initial:    func() any { return "" },
			Attributes: func(any) map[string]any { return attributes },
		},
	}
}

func TestVocabularyIsMadeOfTheAggregates(t *testing.T) {
	users := aggregate(t, "user", map[string]any{"locked": false, "logins": int64(0), "the mail": ""})
	users.Relations = []aggregates.Relation{{Name: "owner"}}
	v, err := NewVocabulary([]*aggregates.Type{users, aggregate(t, "email-claim", nil)})
	if err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{
		"entity User, Service, Anonymous in [Role];",
		"entity user = {\n  exists: Bool,\n  \"owner\": User,\n  \"locked\": Bool,\n  \"logins\": Long,\n" +
			"  \"the mail\": String,\n};",
		`action "user.v1.Do" in ["user.commands"]`,
		"entity email_claim = {\n  exists: Bool,\n};",
		`action "email-claims.history" in ["history"]`,
	} {
		if !strings.Contains(v.Schema(), want) {
			t.Errorf("%s is not in\n%s", want, v.Schema())
		}
	}

	// The principal of a user and the user's stream are different entities.
	s, err := Parse(v, []Source{
		{
			Name: "a.cedar",
			Text: []byte(`@id("self") permit (principal, action == Action::"user.v1.Do", resource == user::"u-1")
		when { resource has owner && principal == resource.owner && !resource.locked && resource.logins < 3 };`),
		},
	})
	if err != nil {
		t.Fatal(err)
	}

	r := &Request{
		Principal: user("u-1"),
		Command:   "user.v1.Do",
		Stream:    "u-1",
		Facts: given(aggregates.Facts{
			Members:    aggregates.Members{"owner": {"u-1"}},
			Attributes: map[string]any{"locked": false, "logins": int64(2), "the mail": ""},
		}),
	}
	if d := s.Command(r); !d.Allowed {
		t.Errorf("after 2 logins: got %+v, want it to be allowed", d)
	}

	r.Facts().Attributes["logins"] = int64(3)
	if d := s.Command(r); d.Allowed || d.Err != nil {
		t.Errorf("after 3 logins: got %+v, want a denial without an error", d)
	}

	if _, err := Parse(v, []Source{
		{Name: "a.cedar", Text: []byte(`@id("mixed") permit (principal == user::"u-1", action, resource);`)},
	}); err == nil {
		t.Error("a stream was taken for a principal")
	}
}

func TestUnsupportedAttributesAreRejected(t *testing.T) {
	for _, attributes := range []map[string]any{
		{"n": 1},
		{"owner": ""},
		{"exists": true},
		{"list": []string{}},
		{"nothing": nil},
	} {
		if _, err := NewVocabulary([]*aggregates.Type{
			aggregate(t, "house", attributes),
		}); !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), "the aggregate house") {
			t.Errorf("%v: got %v, want ErrConfig that names the aggregate", attributes, err)
		}
	}
}
