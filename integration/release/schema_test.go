//go:build integration || full

package release_test

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// schema has the keywords of JSON Schema that the OpenAPI document and the chart use.
type schema struct {
	Ref                  string `json:"$ref"`
	Type, Format         string
	Pattern              string
	Default              literal
	Enum                 []literal
	Properties           map[string]*schema
	Required             []string
	AdditionalProperties *schema
	PropertyNames, Items *schema
	AllOf, AnyOf, OneOf  []*schema

	Minimum, MinLength, MinItems *float64
	Maximum, MaxLength, MaxItems *float64
}

// UnmarshalJSON also accepts the schemas true and false.
func (s *schema) UnmarshalJSON(text []byte) error {
	switch string(text) {
	case "true":
		return nil
	case "false":
		s.Type = "nothing"
		return nil
	}

	type keywords schema
	return json.Unmarshal(text, (*keywords)(s))
}

// literal is a value in its JSON form.
type literal string

func (l *literal) UnmarshalJSON(text []byte) error {
	*l = literal(text)
	return nil
}

// definitions contains the schemas to which a $ref can refer.
type definitions map[string]*schema

// resolve follows a reference, and merges the parts of allOf. A nil schema accepts everything.
func (d definitions) resolve(s *schema) *schema {
	switch {
	case s == nil:
		return &schema{}
	case s.Ref != "":
		return d.resolve(d[path.Base(s.Ref)])
	case s.AllOf == nil:
		return s
	}

	merged := &schema{Type: s.Type, Required: s.Required, Properties: map[string]*schema{}}
	maps.Copy(merged.Properties, s.Properties)
	for _, part := range s.AllOf {
		part = d.resolve(part)
		merged.Type = cmp.Or(merged.Type, part.Type)
		merged.Required = slices.Concat(merged.Required, part.Required)
		merged.OneOf = slices.Concat(merged.OneOf, part.OneOf)
		maps.Copy(merged.Properties, part.Properties)
	}

	return merged
}

// alternatives returns the schemas of anyOf and oneOf.
func (s *schema) alternatives() []*schema { return slices.Concat(s.AnyOf, s.OneOf) }

// schemaComparison compares schemas of one direction. An input must accept at least what it has accepted, and an output
// must have at least what it has had.
type schemaComparison struct {
	isInput       bool
	before, after definitions
	// results contains the breaks of the pairs of references that have been compared, which also ends a recursion.
	results map[[2]string]breakages
}

func newSchemaComparison(isInput bool, before, after definitions) schemaComparison {
	return schemaComparison{isInput, before, after, map[[2]string]breakages{}}
}

// compare names each break by its path from the innermost named schema, or else from name.
func (c schemaComparison) compare(name string, old, current *schema) breakages {
	if old == nil && current == nil {
		return nil
	}
	if old == nil || current == nil || old.Ref == "" || current.Ref == "" {
		return c.compareResolved(name, c.before.resolve(old), c.after.resolve(current))
	}

	pair := [2]string{old.Ref, current.Ref}
	if _, isCompared := c.results[pair]; !isCompared {
		c.results[pair] = nil
		c.results[pair] = c.compareResolved(path.Base(old.Ref), c.before.resolve(old), c.after.resolve(current))
	}

	return c.results[pair]
}

func (c schemaComparison) compareResolved(name string, old, current *schema) (found breakages) {
	switch {
	case c.isInput && old.Type == "nothing":
		return nil
	case len(old.alternatives()) == 0 && len(current.alternatives()) > 0 && current.Type == "":
		return c.compareAlternatives(name, []*schema{old}, current.alternatives())
	case old.Type != current.Type || old.Format != current.Format:
		found.add(name, "the type has changed from %q to %q", old.Type+old.Format, current.Type+current.Format)
		return found
	}

	if old.Default != "" && old.Default != current.Default {
		found.add(name, "the default is no longer %s", old.Default)
	}

	for _, value := range old.Enum {
		if current.Enum != nil && !slices.Contains(current.Enum, value) {
			found.add(name, "the value %s was removed", value)
		}
	}

	if c.isInput && isStricter(old, current) {
		found.add(name, "it accepts fewer values")
	}

	return slices.Concat(found,
		c.compareProperties(name, old, current),
		c.compareAlternatives(name, old.alternatives(), current.alternatives()),
		c.compare(name, old.Items, current.Items),
		c.compare(name, old.PropertyNames, current.PropertyNames),
		c.compare(join(name, "NAME"), old.AdditionalProperties, current.AdditionalProperties))
}

func isStricter(old, current *schema) bool {
	raised := func(old, current *float64) bool { return current != nil && (old == nil || *current > *old) }
	lowered := func(old, current *float64) bool { return current != nil && (old == nil || *current < *old) }
	return raised(old.Minimum, current.Minimum) || lowered(old.Maximum, current.Maximum) ||
		raised(old.MinLength, current.MinLength) || lowered(old.MaxLength, current.MaxLength) ||
		raised(old.MinItems, current.MinItems) || lowered(old.MaxItems, current.MaxItems) ||
		(old.Enum == nil && current.Enum != nil) || (current.Pattern != "" && current.Pattern != old.Pattern)
}

func (c schemaComparison) compareProperties(name string, old, current *schema) (found breakages) {
	for _, property := range slices.Sorted(maps.Keys(old.Properties)) {
		switch field := join(name, property); {
		case current.Properties[property] == nil:
			found.add(field, "removed")
		case !c.isInput && slices.Contains(old.Required, property) && !slices.Contains(current.Required, property):
			found.add(field, "it may be absent")
		default:
			found = append(found, c.compare(field, old.Properties[property], current.Properties[property])...)
		}
	}

	for _, property := range current.Required {
		if c.isInput && !slices.Contains(old.Required, property) {
			found.add(join(name, property), "it has become required")
		}
	}

	return found
}

// compareAlternatives compares each old alternative with the most similar current one. New alternatives, such as new
// types of events, are no break, except for null in an output.
func (c schemaComparison) compareAlternatives(name string, old, current []*schema) (found breakages) {
	isNull := func(s *schema) bool { return s.Type == "null" }
	if !c.isInput && slices.ContainsFunc(current, isNull) && !slices.ContainsFunc(old, isNull) {
		found.add(name, "it may be null")
	}

	for _, alternative := range old {
		fewest := breakages{{name, "its alternatives were removed"}}
		for i, candidate := range current {
			if differences := c.compare(name, alternative, candidate); i == 0 || len(differences) < len(fewest) {
				fewest = differences
			}
		}

		found = append(found, fewest...)
	}

	return found
}

func compareValueSchemas(t *testing.T, before, after string) breakages {
	old := decode[*schema](t, before)
	require.NotEmpty(t, old.Properties, "the release's schema was not understood")
	return newSchemaComparison(true, nil, nil).compare("", old, decode[*schema](t, after))
}

func decode[T any](t *testing.T, text string) (value T) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(text), &value), "%s", text)
	return value
}

func TestBreaksOfSchemasAreFound(t *testing.T) {
	const (
		text     = `{"type": "string"}`
		nullable = `{"anyOf": [{"type": "string"}, {"type": "null"}]}`
		optional = `{"properties": {"a": {}}}`
		required = `{"properties": {"a": {}}, "required": ["a"]}`
	)
	for _, test := range []struct{ before, after, input, output string }{
		{text, `{"type": "integer"}`, "s", "s"},
		{text, `{"type": "string", "maxLength": 9}`, "s", ""},
		{text, `{"type": "string", "pattern": "^a"}`, "s", ""},
		{text, `{"type": "string", "enum": ["a"]}`, "s", ""},
		{text, nullable, "", "s"},
		{nullable, `{"anyOf": [{"type": "null"}, {"type": "string"}]}`, "", ""},
		{nullable, `{"anyOf": [{"type": "null"}]}`, "s", "s"},
		{`{"minimum": 1, "maximum": 5}`, `{"minimum": 0, "maximum": 9}`, "", ""},
		{`{"minimum": 1}`, `{"minimum": 2}`, "s", ""},
		{`{"default": 1}`, `{"default": 2}`, "s", "s"},
		{`{"enum": ["a", "b"]}`, `{"enum": ["a", "c"]}`, "s", "s"},
		{`{"enum": ["a"]}`, `{"enum": ["a", "b"]}`, "", ""},
		{optional, `{"properties": {"b": {}}}`, "s.a", "s.a"},
		{optional, `{"allOf": [` + optional + `, {"properties": {"b": {}}}]}`, "", ""},
		{optional, required, "s.a", ""},
		{required, optional, "", "s.a"},
		{`{"items": ` + optional + `}`, `{"items": {}}`, "s.a", "s.a"},
		{`{"additionalProperties": ` + optional + `}`, `{"additionalProperties": {}}`, "s.NAME.a", "s.NAME.a"},
	} {
		for isInput, want := range map[bool]string{true: test.input, false: test.output} {
			found := newSchemaComparison(isInput, nil, nil).
				compare("s", decode[*schema](t, test.before), decode[*schema](t, test.after))
			assert.Equal(t, want, strings.Join(found.names(), ", "), "%s to %s, as input: %t",
				test.before, test.after, isInput)
		}
	}
}
