package documents

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// builder builds the OpenAPI document from the endpoints.
type builder struct {
	cfg          Config
	openapi      *huma.OpenAPI
	registry     huma.Registry     // the named schemas
	comments     map[string]string // by the full name of a protobuf message or field
	operations   []*huma.Operation // in the order of registration, for /docs
	problemKinds []api.ProblemKind // api.ProblemKinds and the problems of other services
}

const apiDescription = "Commands change aggregates, and queries read the results.\n\n" +
	"The response to a command contains the aggregate's state, whether the command was accepted or rejected. " +
	"If the command was accepted, the response also contains a position. Send the position with a query, in the " +
	"header `Cqrs-After`, and the result includes the effects of the command. If the read model does not reach " +
	"the position in time, the query fails.\n\n" +
	"With `Accept: text/event-stream`, a request for a list, a state or a custom query is a live query. Its " +
	"result is sent as a server-sent event, and again whenever it changes. If the live query fails, an event of " +
	"the type `problem` contains the reason.\n\n" +
	"Times are UTC in RFC 3339, and dates are YYYY-MM-DD. A request may have a date in place of any time. The " +
	"date is that whole day in UTC, and a field of a body gets its start. Names are camelCase. Unknown fields " +
	"and parameters are errors. " +
	"Every error is an RFC 9457 problem with a stable `code`. The server continues the trace in the " +
	"header `traceparent`. An `X-Request-Id` becomes the correlation ID of the command, of its events and of " +
	"everything that follows from them. `GET /v1/events?correlation=` lists these events."

// Build creates the documents. An error about the configuration wraps event.ErrConfig.
func Build(cfg Config) (*Documents, error) {
	texts, err := loadComments(cfg.Comments)
	if err != nil {
		return nil, fmt.Errorf("comments of the schemas: %w", err)
	}

	b := &builder{cfg: cfg, comments: texts, registry: huma.NewMapRegistry(SchemaPrefix, schemaNamer())}
	b.openapi = &huma.OpenAPI{
		OpenAPI:    "3.1.0",
		Info:       &huma.Info{Title: "cqrsflow", Version: "v1", Description: apiDescription},
		Components: &huma.Components{Schemas: b.registry},
	}
	if !cfg.ForeignLogin { // the scheme of a custom login is unknown
		b.openapi.Components.SecuritySchemes = map[string]*huma.SecurityScheme{
			SecurityScheme: {
				Type:   "http",
				Scheme: "bearer",
				Description: "An access token from POST /v1/auth/login or from an OpenID Connect provider, or the " +
					"operator's token.",
			},
		}
	}

	b.addUnions()
	b.problemKinds = slices.Clone(api.ProblemKinds)
	for _, p := range cfg.Problems {
		if !slices.ContainsFunc(b.problemKinds, func(k api.ProblemKind) bool { return k.Code == p.Code }) {
			b.problemKinds = append(b.problemKinds, p)
		}
	}

	for _, endpoint := range cfg.Endpoints {
		if err := b.addEndpoint(endpoint); err != nil {
			return nil, err
		}
	}

	for _, schema := range b.registry.Map() {
		schema.AdditionalProperties = dropFalse(schema.AdditionalProperties)
		for _, p := range schema.Properties {
			neverNull(p)
		}
	}

	openAPIJSON := sync.OnceValues(func() ([]byte, error) { return json.MarshalIndent(b.openapi, "", "  ") })

	asyncAPIJSON, err := AsyncAPI(cfg.Topics, cfg.Outbound, cfg.Comments)
	if err != nil {
		return nil, err
	}

	page, err := b.renderPage()
	if err != nil {
		return nil, err
	}

	return &Documents{OpenAPI: openAPIJSON, AsyncAPI: asyncAPIJSON, Page: page}, nil
}

// dropFalse removes "additionalProperties": false, because responses may gain fields. If the value is the
// schema of a map's values, dropFalse keeps it.
func dropFalse(additional any) any {
	if allowed, ok := additional.(bool); ok && !allowed {
		return nil
	}

	return additional
}

// neverNull corrects the schemas of Go's slices, which huma considers nullable. In this API, an empty list is [] or
// absent.
func neverNull(schema *huma.Schema) {
	if schema.Type == huma.TypeArray {
		schema.Nullable = false
	}

	if valueSchema, ok := schema.AdditionalProperties.(*huma.Schema); ok {
		neverNull(valueSchema)
	}
}

func paramOf(p api.Param) *huma.Param {
	return &huma.Param{Name: p.Name, In: p.In, Required: p.Required, Description: p.Description, Schema: p.SchemaOf()}
}

func header(name, about string) *huma.Param { return paramOf(api.HeaderParam(name, about)) }

func pathParam(name, about string) *huma.Param { return paramOf(api.PathParam(name, about)) }

// The parameters and headers that several operations share.
var (
	idParam         = pathParam("id", "The stream ID: 1 to 128 of the characters A-Z a-z 0-9 . _ : -")
	preferWaitText  = "`wait=N`: wait for at most N seconds. The default is 10, the maximum 60."
	preferAsyncText = " `respond-async`: respond with 202 without waiting for the outcome. " +
		"Together with `wait`, respond with 202 only if there is no outcome in time."
	preferReturnText = " `return=minimal`: omit `state`, so that neither Kafka nor the network has to carry it. " +
		"`return=all-states`: add `streams`, the states of a transaction's other streams."

	positionHeaders = []*huma.Param{
		header("Cqrs-After",
			"Positions, separated by commas. The query waits until the read model has reached them, and fails with "+
				"503 `projection_behind` if that takes too long."),
		header("Prefer", preferWaitText),
	}
	revalidationHeader = header("If-None-Match",
		"Entity tags. If one of them is still current, the response is 304, without a body.")
	waitForHeader = header("Cqrs-Wait-For",
		"Read models that must apply the command before the server responds: `sql`, `search`, `history`, separated "+
			"by commas. `behind` lists the read models that did not apply the command in time.")
	awaitHeader = header("Cqrs-Await",
		"Event types, separated by commas. If the command is accepted, the server responds when the first such "+
			"event has followed from the command, in any stream. `awaited` contains that event. If no such event "+
			"follows in time, the response is 202. To continue waiting, send the command again with the same "+
			"Idempotency-Key. If a command that followed was rejected, the response is the problem of that command, "+
			"with `accepted`.")
	metadataHeader = header(api.MetadataHeader,
		"Pairs that are recorded with the events, such as `channel=web, request=r-1`. At most 8 pairs. A key has 1 to "+
			"32 of the characters A-Z a-z 0-9 . _ -, and a value at most 128 bytes. In a value, write `,` as `%2C` "+
			"and `%` as `%25`.")
	commandHeaders = []*huma.Param{
		header("Idempotency-Key",
			"The command's ID, 1 to 64 printable ASCII characters, with or without quotes around them. An accepted "+
				"command that is repeated with the same ID within a day is not executed again. The response then "+
				"contains its events and the current state. If the header is absent, an ID is generated and returned."),
		header("If-Match", "The version that the aggregate must have, in quotes."),
		header("If-None-Match", "`*`: the aggregate must not exist."),
		header("Prefer", preferWaitText+preferAsyncText+preferReturnText),
		waitForHeader,
		awaitHeader,
		metadataHeader,
		paramOf(api.UnitParam),
	}
	tenantParam = header(access.TenantHeader,
		"The tenant on whose behalf a service acts. The tenant of any other caller comes from the login.")
)

// addOperation adds an operation. problems are the codes that it can return in addition to the codes of all operations.
func (b *builder) addOperation(op *huma.Operation, problems ...string) {
	commonProblems := []string{api.CodeMalformed, api.CodeInternal, api.CodeMisconfigured, api.CodeUnavailable}
	if op.Security == nil { // nil means that a token is needed; an open operation has an empty list
		commonProblems = append(commonProblems, api.CodeUnauthenticated, api.CodeDenied)
		if b.cfg.HasTenants {
			commonProblems = append(commonProblems, api.CodeNoTenant)
			op.Parameters = append(slices.Clip(op.Parameters), tenantParam)
		}

		if !b.cfg.ForeignLogin {
			op.Security = []map[string][]string{{SecurityScheme: {}}}
		}
	}

	byStatus := map[int][]string{}
	problems = slices.Concat(problems, api.GatewayCodes)
	for _, kind := range b.problemKinds {
		if slices.Contains(problems, kind.Code) || slices.Contains(commonProblems, kind.Code) {
			byStatus[kind.Status] = append(byStatus[kind.Status], "`"+kind.Code+"`: "+kind.Text)
		}
	}

	for status, lines := range byStatus {
		op.Responses[strconv.Itoa(status)] = &huma.Response{
			Description: strings.Join(lines, "\n\n"),
			Content:     map[string]*huma.MediaType{"application/problem+json": {Schema: dtoOf[api.Problem](b)}},
		}
	}

	b.addExamples(op)
	b.openapi.AddOperation(op)
	b.operations = append(b.operations, op)
	if !slices.ContainsFunc(b.openapi.Tags, func(t *huma.Tag) bool { return t.Name == op.Tags[0] }) {
		b.openapi.Tags = append(b.openapi.Tags, &huma.Tag{Name: op.Tags[0]})
	}
}

// addExamples adds the missing examples to an operation's request bodies and successful responses.
func (b *builder) addExamples(op *huma.Operation) {
	contents := []map[string]*huma.MediaType{}
	if op.RequestBody != nil {
		contents = append(contents, op.RequestBody.Content)
	}

	for status, response := range op.Responses {
		if strings.HasPrefix(status, "2") {
			contents = append(contents, response.Content)
		}
	}

	for _, content := range contents {
		for mediaType, body := range content {
			lacksExample := body.Example == nil && len(body.Examples) == 0
			isJSON := mediaType != api.EventsContentType && mediaType != api.CSVContentType
			if lacksExample && body.Schema != nil && isJSON {
				body.Example = b.exampleValue(body.Schema)
			}
		}
	}
}

// responseHeaders returns the descriptions of the named response headers.
func responseHeaders(names ...string) map[string]*huma.Param {
	all := map[string]string{
		"ETag": "The aggregate's version, or a hash of the response.",
		"Cqrs-Position": "After a command, the position to send in Cqrs-After. After a query, the positions " +
			"that the read model has reached, one per partition.",
		"Cqrs-Stale": "`dead-letters`: the projection has dead-lettered the stream's latest events, so the " +
			"response does not include them. `filling`: the read model is still being filled.",
		"Location":            "The path of the command's outcome.",
		"Idempotent-Replayed": "`true`: the command had already been accepted, and was not executed again.",
	}
	out := map[string]*huma.Param{}
	for _, n := range names {
		out[n] = &huma.Param{Description: all[n], Schema: &huma.Schema{Type: huma.TypeString}}
	}

	return out
}

// jsonBody returns the content of a JSON body with the given schema.
func jsonBody(s *huma.Schema) map[string]*huma.MediaType {
	return map[string]*huma.MediaType{"application/json": {Schema: s}}
}

// SecurityScheme is the name of the security scheme of operations that need an access token.
const SecurityScheme = "accessToken"
