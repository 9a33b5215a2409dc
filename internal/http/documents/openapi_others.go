package documents

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/apidoc"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// SecurityScheme is the name of the security scheme of operations that need an access token.
const SecurityScheme = "accessToken"

// pathVariable matches a variable in a path, such as {id}. Group 1 is its name.
var pathVariable = regexp.MustCompile(`\{(\w+)\}`)

// addExternalOperation adds an operation that is served outside the API's own handlers. Its errors wrap
// event.ErrConfig.
func (b *Builder) addExternalOperation(external *apidoc.Operation) error {
	op := &huma.Operation{
		Method:      external.Method,
		Path:        external.Path,
		OperationID: external.ID,
		Tags:        []string{external.Tag},
		Summary:     external.Summary,
		Description: external.About,
	}
	if external.Role != "" {
		op.Description += "\n\nThis requires the role `" + external.Role + "`."
	}

	for _, match := range pathVariable.FindAllStringSubmatch(external.Path, -1) {
		op.Parameters = append(op.Parameters, pathParam(match[1], "As returned by the API."))
	}

	for _, name := range slices.Sorted(maps.Keys(external.Query)) {
		op.Parameters = append(op.Parameters, &huma.Param{
			Name:        name,
			In:          "query",
			Description: external.Query[name],
			Schema:      &huma.Schema{Type: huma.TypeString},
		})
	}

	isForOperators := external.Tag == "pipeline" || external.Tag == "personal data"
	if isForOperators && external.Method == http.MethodPost {
		op.Parameters = append(op.Parameters, authorParam)
	}

	if !external.Private {
		op.Security = []map[string][]string{} // an empty list means that no token is needed
	}

	if external.Body != nil {
		body, err := b.bodyWithExample(external.Body, "application/json")
		if err != nil {
			return err
		}

		op.RequestBody = &huma.RequestBody{Required: true, Content: body}
	}

	response := &huma.Response{Description: "OK"}
	if external.Response != nil {
		media := cmp.Or(external.ContentType, "application/json")
		var err error
		response.Content, err = b.bodyWithExample(external.Response, media)
		if err != nil {
			return err
		}
	}

	op.Responses = map[string]*huma.Response{strconv.Itoa(external.Status): response}
	for _, code := range external.Problems {
		if !slices.ContainsFunc(b.problemKinds, func(k api.ProblemKind) bool { return k.Code == code }) {
			return fmt.Errorf("%w: api: %s %s returns the problem %s, which is not described",
				event.ErrConfig, external.Method, external.Path, code)
		}
	}

	b.addOperation(op, external.Problems...)
	return nil
}

// bodyWithExample describes a body from an example value. The value's Go type provides the schema. The example is
// converted to JSON, so that the document shows it as it is sent.
func (b *Builder) bodyWithExample(body any, mediaType string) (map[string]*huma.MediaType, error) {
	encoded, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("%w: api: cannot encode an example: %w", event.ErrConfig, err)
	}

	var example any
	if err := json.Unmarshal(encoded, &example); err != nil {
		return nil, fmt.Errorf("%w: api: cannot decode an example: %w", event.ErrConfig, err)
	}

	schema := &huma.Schema{}
	if t := reflect.TypeOf(body); t.Kind() == reflect.Struct {
		schema = b.dto(t)
	}

	return map[string]*huma.MediaType{mediaType: {Schema: schema, Example: example}}, nil
}
