//go:build integration || full

package release_test

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type openAPI struct {
	Paths      map[string]map[string]*operation
	Components struct{ Schemas definitions }
}

type operation struct {
	OperationID string
	Parameters  []parameter
	RequestBody message
	Responses   map[string]message
	Security    []map[string][]string
}

type parameter struct {
	Name, In string
	Required bool
	Schema   *schema
}

// message is the body of a request, or a response.
type message struct {
	Required bool
	Content  map[string]struct{ Schema *schema }
	Headers  map[string]struct{ Schema *schema }
}

// compareOpenAPI names a break by its operation, such as "GET /v1/orders", by its parameter or header, or by its field,
// such as "Problem.code".
func compareOpenAPI(t *testing.T, before, after string) (found breakages) {
	old := decode[openAPI](t, before)
	current := decode[openAPI](t, after)
	require.NotEmpty(t, old.Paths, "the release's document was not understood")

	inputs := newSchemaComparison(true, old.Components.Schemas, current.Components.Schemas)
	outputs := newSchemaComparison(false, old.Components.Schemas, current.Components.Schemas)
	for _, path := range slices.Sorted(maps.Keys(old.Paths)) {
		for method, oldOperation := range old.Paths[path] {
			name := strings.ToUpper(method) + " " + path
			if op := current.Paths[path][method]; op == nil {
				found.add(name, "removed")
			} else {
				found = slices.Concat(found,
					compareRequests(inputs, name, oldOperation, op), compareResponses(outputs, name, oldOperation, op))
			}
		}
	}

	return found
}

func compareRequests(inputs schemaComparison, name string, old, current *operation) (found breakages) {
	if old.OperationID != current.OperationID {
		found.add(name, "the operationId, which names the method of generated clients, has changed")
	}

	if !current.acceptsCredentialsOf(old) {
		found.add(name, "it requires other credentials")
	}

	for _, p := range old.Parameters {
		if kept, exists := current.parameter(p); exists {
			found = append(found, inputs.compare(p.Name, p.Schema, kept.Schema)...)
		} else {
			found.add(p.Name, "removed from %s", name)
		}
	}

	for _, p := range current.Parameters {
		if former, _ := old.parameter(p); p.Required && !former.Required {
			found.add(p.Name, "it has become required in %s", name)
		}
	}

	if current.RequestBody.Required && !old.RequestBody.Required {
		found.add(name, "the body has become required")
	}

	return append(found, compareMessages(inputs, name, old.RequestBody, current.RequestBody)...)
}

// acceptsCredentialsOf reports whether every caller that could authenticate for the old operation still can.
func (o *operation) acceptsCredentialsOf(old *operation) bool {
	isPublic := func(op *operation) bool {
		isEmpty := func(way map[string][]string) bool { return len(way) == 0 }
		return len(op.Security) == 0 || slices.ContainsFunc(op.Security, isEmpty)
	}
	isGone := func(way map[string][]string) bool {
		return !slices.ContainsFunc(o.Security, func(w map[string][]string) bool { return reflect.DeepEqual(w, way) })
	}

	return isPublic(o) || (!isPublic(old) && !slices.ContainsFunc(old.Security, isGone))
}

// parameter returns the parameter with the same name and location as another one.
func (o *operation) parameter(like parameter) (parameter, bool) {
	for _, p := range o.Parameters {
		if p.Name == like.Name && p.In == like.In {
			return p, true
		}
	}

	return parameter{}, false
}

func compareResponses(outputs schemaComparison, name string, old, current *operation) (found breakages) {
	for status, response := range old.Responses {
		if kept, exists := current.Responses[status]; exists {
			found = append(found, compareMessages(outputs, name, response, kept)...)
		} else {
			found.add(name, "the status %s was removed", status)
		}
	}

	return found
}

func compareMessages(schemas schemaComparison, name string, old, current message) (found breakages) {
	for mediaType, body := range old.Content {
		if kept, exists := current.Content[mediaType]; exists {
			found = append(found, schemas.compare(name, body.Schema, kept.Schema)...)
		} else {
			found.add(name, "the media type %s was removed", mediaType)
		}
	}

	for header, value := range old.Headers {
		if kept, exists := current.Headers[header]; exists {
			found = append(found, schemas.compare(header, value.Schema, kept.Schema)...)
		} else {
			found.add(header, "removed from %s", name)
		}
	}

	return found
}

func TestBreaksOfTheHTTPAPIAreFound(t *testing.T) {
	const document = `{
		"components": {"schemas": {"Node": {"properties": {"next": {"$ref": "#/components/schemas/Node"}, "id": {}}}}},
		"paths": {"/v1/nodes": {"post": {
			"operationId": "add", "security": [{"bearer": []}],
			"parameters": [{"name": "Prefer", "in": "header"}],
			"requestBody": {"content": {"application/json": {"schema": {"properties": {"text": {}}}}}},
			"responses": {"200": {
				"headers": {"ETag": {}},
				"content": {"text/json": {"schema": {"$ref": "#/components/schemas/Node"}}}}}}}}}`
	const op = "POST /v1/nodes"
	for _, test := range []struct{ old, replacement, broken string }{
		{`"post"`, `"put"`, op},
		{`"add"`, `"create"`, op},
		{`"bearer"`, `"cookie"`, op},
		{`[{"bearer": []}]`, `[]`, ""},
		{`"header"`, `"query"`, "Prefer"},
		{`"header"`, `"header", "required": true`, "Prefer"},
		{`"parameters": [`, `"parameters": [{"name": "limit", "in": "query"}, `, ""},
		{`"requestBody": {`, `"requestBody": {"required": true, `, op},
		{`"text":`, `"note":`, op + ".text"},
		{`"200"`, `"201"`, op},
		{`"ETag"`, `"Version"`, "ETag"},
		{`"text/json"`, `"text/csv"`, op},
		{`"id"`, `"key"`, "Node.id"},
		{`Node"`, `Item"`, ""},
	} {
		require.Contains(t, document, test.old)
		found := compareOpenAPI(t, document, strings.ReplaceAll(document, test.old, test.replacement))
		assert.Equal(t, test.broken, strings.Join(found.names(), ", "), "with %s", test.replacement)
	}
}
