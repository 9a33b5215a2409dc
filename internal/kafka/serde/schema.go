package serde

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/event"
)

// Schema is a schema from the registry.
type Schema struct {
	Text string
	// References contains the schemas that Text needs, directly or indirectly. Each follows the schemas that it needs.
	References []Reference
}

// Reference is a schema that another schema refers to by a name, such as the path of an import.
type Reference struct{ Name, Text string }

var errNoSchema = errors.New("the response contains no schema; check the URL of the registry")

// withReferences fetches the references of a schema. The error wraps event.ErrMalformed if a reference does not exist,
// and event.ErrUnavailable otherwise.
func (c *Client) withReferences(ctx context.Context, root sr.SubjectSchema) (Schema, error) {
	// Records stay readable after the owner has deleted their subjects, unless the deletion is permanent.
	ctx = sr.WithParams(ctx, sr.ShowDeleted)
	schema := Schema{Text: root.Schema.Schema}
	visited := map[sr.SchemaReference]bool{}

	var visit func(sr.SubjectSchema) error
	visit = func(parent sr.SubjectSchema) error {
		for _, reference := range parent.References {
			if lacksContext(reference) {
				reference.Subject = contextOf(parent.Subject) + reference.Subject
			}
			if visited[reference] {
				continue
			}

			visited[reference] = true
			fetched, err := c.fetchReference(ctx, reference)
			if err != nil {
				return err
			}
			if err := visit(sr.SubjectSchema{Subject: reference.Subject, Schema: fetched}); err != nil {
				return err
			}

			schema.References = append(schema.References, Reference{Name: reference.Name, Text: fetched.Schema})
		}

		return nil
	}

	err := visit(root)
	return schema, err
}

// contextMark begins the name of a subject in a context, such as ":.billing:orders-value".
const contextMark = ":."

// lacksContext reports whether a reference means a subject in the context of the schema that has the reference.
func lacksContext(reference sr.SchemaReference) bool {
	return !strings.HasPrefix(reference.Subject, contextMark)
}

// contextOf returns the prefix of a subject, such as ":.billing:", or "" in the default context.
func contextOf(subject string) string {
	rest, hasContext := strings.CutPrefix(subject, contextMark)
	name, _, _ := strings.Cut(rest, ":")
	if !hasContext || name == "" {
		return ""
	}

	return contextMark + name + ":"
}

func (c *Client) fetchReference(ctx context.Context, reference sr.SchemaReference) (sr.Schema, error) {
	name := fmt.Sprintf("version %d of the subject %s", reference.Version, reference.Subject)
	fetched, err := c.api.SchemaByVersion(ctx, reference.Subject, reference.Version)
	return fetched.Schema, c.checkFetched(name, fetched.Schema, err)
}

// checkFetched classifies the result of a request for the named schema.
func (c *Client) checkFetched(name string, schema sr.Schema, err error) error {
	switch {
	case isNotFound(err):
		return fmt.Errorf("%w: the schema registry does not have %s", event.ErrMalformed, name)
	case err != nil:
		return c.unavailable("fetch "+name, err)
	case schema.Schema == "":
		return c.unavailable("fetch "+name, errNoSchema)
	default:
		return nil
	}
}
