package documents

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Builder builds the OpenAPI document from the routes.
type Builder struct {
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

	builder := &Builder{cfg: cfg, comments: texts, registry: huma.NewMapRegistry(SchemaPrefix, schemaNamer())}
	builder.openapi = &huma.OpenAPI{
		OpenAPI:    "3.1.0",
		Info:       &huma.Info{Title: "cqrsflow", Version: "v1", Description: apiDescription},
		Components: &huma.Components{Schemas: builder.registry},
	}
	if !cfg.ForeignLogin { // the scheme of a custom login is unknown
		builder.openapi.Components.SecuritySchemes = map[string]*huma.SecurityScheme{
			SecurityScheme: {
				Type:   "http",
				Scheme: "bearer",
				Description: "An access token from POST /v1/auth/login or from an OpenID Connect provider, or the " +
					"operator's token.",
			},
		}
	}

	builder.addUnions()
	builder.problemKinds = slices.Clone(api.ProblemKinds)
	for _, p := range cfg.Problems {
		if !slices.ContainsFunc(builder.problemKinds, func(k api.ProblemKind) bool { return k.Code == p.Code }) {
			builder.problemKinds = append(builder.problemKinds, api.ProblemKind(p))
		}
	}

	for i := range cfg.Operations {
		if op := &cfg.Operations[i]; op.Describe != nil {
			op.Describe(builder, &op.Route)
		}
	}

	for i := range cfg.Described {
		if err := builder.addExternalOperation(&cfg.Described[i]); err != nil {
			return nil, err
		}
	}

	for _, schema := range builder.registry.Map() {
		schema.AdditionalProperties = dropFalse(schema.AdditionalProperties)
		for _, p := range schema.Properties {
			neverNull(p)
		}
	}

	openAPIJSON := sync.OnceValues(func() ([]byte, error) { return json.MarshalIndent(builder.openapi, "", "  ") })

	asyncAPIJSON, err := AsyncAPI(cfg.Topics, cfg.Outbound, cfg.Comments)
	if err != nil {
		return nil, err
	}

	page, err := builder.renderPage()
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

// header describes a request header.
func header(name, about string) *huma.Param {
	return &huma.Param{Name: name, In: "header", Description: about, Schema: &huma.Schema{Type: huma.TypeString}}
}

// pathParam describes a variable of a path.
func pathParam(name, about string) *huma.Param {
	return &huma.Param{
		Name:        name,
		In:          "path",
		Required:    true,
		Description: about,
		Schema:      &huma.Schema{Type: huma.TypeString},
	}
}

// The parameters and headers that several operations share.
var (
	idParam         = pathParam("id", "The stream ID: 1 to 128 of the characters A-Z a-z 0-9 . _ : -")
	preferWaitText  = "`wait=N`: wait for at most N seconds. The default is 10, the maximum 60."
	preferAsyncText = " `respond-async`: respond with 202 without waiting for the outcome. " +
		"Together with `wait`, respond with 202 only if there is no outcome in time."
	preferReturnText = " `return=minimal`: omit `state`, so that neither Kafka nor the network has to carry it. " +
		"`return=all-states`: add `streams`, the states of a transaction's other streams."

	queryHeaders = []*huma.Param{
		header("Cqrs-After",
			"Positions, separated by commas. The query waits until the read model has reached them, and fails with "+
				"503 `projection_behind` if that takes too long."),
		header("Prefer", preferWaitText),
		header("If-None-Match", "Entity tags. If one of them is still current, the response is 304, without a body."),
	}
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
			"The command's ID, 1 to 64 printable ASCII characters. An accepted command that is repeated with the "+
				"same ID within a day is not executed again. The response then contains its events and the current "+
				"state. If the header is absent, an ID is generated and returned."),
		header("If-Match", "The version that the aggregate must have, in quotes."),
		header("If-None-Match", "`*`: the aggregate must not exist."),
		header("Prefer", preferWaitText+preferAsyncText+preferReturnText),
		waitForHeader,
		awaitHeader,
		metadataHeader,
		unitParam,
	}
	tenantParam = header(api.TenantHeader,
		"The tenant on whose behalf a service acts. The tenant of any other caller comes from the login.")
	unitParam = header(api.UnitHeader,
		"The customer that the command is for, if its body does not name one. Experiments whose unit is the "+
			"customer use it if the stream has no variant yet.")
)

// addOperation adds an operation. problems are the codes that it can return in addition to the codes of all operations.
func (b *Builder) addOperation(op *huma.Operation, problems ...string) {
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

// exampleOf returns the example that a command was registered with, or nil if there is none.
func exampleOf(command aggregates.Command) any {
	if command.Example == "" {
		return nil
	}

	return json.RawMessage(command.Example)
}

// addExamples adds the missing examples to an operation's request bodies and successful responses.
func (b *Builder) addExamples(op *huma.Operation) {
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
			if lacksExample && body.Schema != nil && mediaType != sse.ContentType {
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

// newOperation returns the operation of a route, without responses. Its parameters are vars, which are the variables of
// the path, and the route's query parameters.
func newOperation(route *api.Route, id, tag, summary, about string, vars []*huma.Param) *huma.Operation {
	op := &huma.Operation{
		Method:      route.Method,
		Path:        route.Path,
		OperationID: id,
		Tags:        []string{tag},
		Summary:     summary,
		Description: about,
		Parameters:  slices.Clone(vars),
	}
	for _, p := range route.Query {
		op.Parameters = append(op.Parameters, &huma.Param{
			Name:        p.Name,
			In:          "query",
			Required:    p.Required,
			Description: p.Description,
			Schema:      p.SchemaOf(),
		})
	}

	return op
}

// addJSONOperation adds an operation whose only successful response is a 200 with the given body.
func (b *Builder) addJSONOperation(op *huma.Operation, body *huma.Schema, problems ...string) {
	op.Responses = map[string]*huma.Response{"200": {Description: "OK", Content: jsonBody(body)}}
	b.addOperation(op, problems...)
}

// addQuery adds a query operation. id is the operation ID, and tag is the group in which /docs lists the operation.
// body is the schema of the response, and vars are the variables of the path.
func (b *Builder) addQuery(
	route *api.Route,
	path, id, tag, summary, about string,
	body *huma.Schema,
	vars []*huma.Param,
	problems ...string,
) {
	op := newOperation(route, id, tag, summary, about, vars)
	op.Path = path
	op.Parameters = append(op.Parameters, queryHeaders...)
	op.Responses = map[string]*huma.Response{
		"200": {
			Description: "OK",
			Content:     jsonBody(body),
			Headers:     responseHeaders("ETag", "Cqrs-Position", "Cqrs-Stale"),
		},
		"304": {Description: "An entity tag in If-None-Match is still current."},
	}
	if route.Live { // the same schema, so that generated clients have one type for both
		op.Responses["200"].Content[sse.ContentType] = &huma.MediaType{Schema: body}
		op.Responses["200"].Description = "OK. With `Accept: text/event-stream`, this is a live query: the response " +
			"is the data of each server-sent event."
	}

	b.addOperation(op, append(problems, api.CodeBehind, api.CodeQueryTimeout, api.CodeQueryTooLarge)...)
	if route.Public {
		markPublic(op)
	}
}

// markPublic makes the login of an operation optional. OpenAPI expresses that by an empty security requirement.
func markPublic(op *huma.Operation) {
	op.Security = append([]map[string][]string{{}}, op.Security...)
	op.Description = strings.TrimSpace(op.Description +
		"\n\nThis query is public: it needs no login if a policy permits it. An invalid token is rejected.")
}

// DescribePrincipal describes the operation that returns the caller.
func DescribePrincipal(builder *Builder, route *api.Route) {
	op := newOperation(route, "getPrincipal", "principal", "Get the caller",
		"The caller's identity and effective roles, regardless of how the caller was authenticated.", nil)
	builder.addJSONOperation(op, dtoOf[api.Principal](builder))
}

// DescribeEvents describes, for each aggregate type, the operation that lists a stream's events.
func DescribeEvents(builder *Builder, route *api.Route) {
	for _, typ := range builder.cfg.Aggregates {
		list := builder.extend(typ.Name+".Events", dtoOf[api.EventList](builder), "items", &huma.Schema{
			Type:  huma.TypeArray,
			Items: builder.union(typ.Name+".Event", dtoOf[api.Event](builder), builder.eventVariants(typ)),
		})
		builder.addQuery(route, pathOf(route, typ), "listEventsOf_"+typ.Name, typ.Plural, "List the stream's events",
			"Oldest first.",
			list, []*huma.Param{idParam}, api.CodeNotFound)
	}
}

// DescribeState describes, for each aggregate type, the operation that returns a stream's state.
func DescribeState(builder *Builder, route *api.Route) {
	for _, typ := range builder.cfg.Aggregates {
		state := builder.extend(typ.Name+".StateAt",
			dtoOf[api.StateAt](builder), "state", builder.stateSchema(typ))
		builder.addQuery(route, pathOf(route, typ), "stateOf_"+typ.Name, typ.Plural,
			"Get the state, now or in the past",
			"At most one of `version`, `recordedAt` and `effectiveAt` can be given.", state, []*huma.Param{idParam},
			api.CodeNotFound, api.CodeNotYet, api.CodeUndecodable, api.CodeIncomplete)
	}
}

// DescribeOutcomes describes, for each aggregate type, the operation that lists a stream's commands.
func DescribeOutcomes(builder *Builder, route *api.Route) {
	for _, typ := range builder.cfg.Aggregates {
		builder.addQuery(route, pathOf(route, typ), "listCommandsOf_"+typ.Name, typ.Plural,
			"List the commands to the stream",
			"The commands with their outcomes, latest first. To see commands of other callers that appended no "+
				"events, the caller needs the permission for the history of all streams. Get a single outcome to "+
				"see the state on which a refused command was decided.",
			dtoOf[api.CommandList](builder), []*huma.Param{idParam})
	}
}

// DescribeOutcome describes, for each aggregate type, the operation that returns a command's outcome.
func DescribeOutcome(builder *Builder, route *api.Route) {
	for _, typ := range builder.cfg.Aggregates {
		acceptedOrProblem := &huma.Schema{
			AnyOf: []*huma.Schema{builder.acceptedSchema(typ), dtoOf[api.Problem](builder)},
		}
		builder.addQuery(route, pathOf(route, typ), "outcomeOf_"+typ.Name, typ.Plural, "Get the outcome of a command",
			"The body is the same as in the response to the command. The status is 200, whatever the outcome was.",
			acceptedOrProblem,
			[]*huma.Param{idParam, pathParam("commandId", "The command's ID.")}, api.CodeCommandNotFound,
			api.CodeUndecodable, api.CodeIncomplete)
	}
}

// DescribeCommands describes one operation for each public command.
func DescribeCommands(builder *Builder, route *api.Route) {
	for _, typ := range builder.cfg.Aggregates {
		for _, command := range typ.Commands {
			if command.Public {
				builder.addCommand(typ, command)
			}
		}
	}
}

func (b *Builder) addCommand(typ *aggregates.Type, commandType aggregates.Command) {
	body := b.message(typ.Messages[commandType.Type].Descriptor(), sent)
	about := b.comments[commandType.Type]
	op := &huma.Operation{
		Method:      http.MethodPost,
		Path:        "/v1/" + typ.Plural + "/{id}/" + commandType.Name,
		OperationID: strings.ReplaceAll(commandType.Name, "-", "_") + "_" + typ.Name,
		Tags:        []string{typ.Plural},
		Summary:     summaryOf(commandType, about),
		Description: about,
		Parameters:  append([]*huma.Param{idParamOf(typ)}, commandHeaders...),
		RequestBody: &huma.RequestBody{
			Content: map[string]*huma.MediaType{"application/json": {Schema: body, Example: exampleOf(commandType)}},
		},
		Responses: map[string]*huma.Response{
			"200": {
				Description: "The command was accepted: its events have been appended, or there was nothing to do. " +
					"With `uncompared`, it is only known that a command with this ID was accepted earlier.",
				Content: jsonBody(b.acceptedSchema(typ)),
				Headers: responseHeaders("ETag", "Cqrs-Position", "Idempotent-Replayed"),
			},
			"202": {
				Description: "The command was published, and Location has the path of its outcome. Or it was " +
					"accepted, but the events in Cqrs-Await have not followed yet.",
				Content: jsonBody(&huma.Schema{
					AnyOf: []*huma.Schema{dtoOf[api.Pending](b), b.acceptedSchema(typ)},
				}),
				Headers: responseHeaders("Location"),
			},
		},
	}
	problems := []string{
		api.CodeRejected, api.CodeConflict, api.CodeTooLarge, api.CodeMediaType, api.CodeInvalid,
		api.CodeReused, api.CodeUndecodable, api.CodeUnknownOutcome,
	}
	if commandType.Transaction {
		op.Description = strings.TrimSpace(about +
			"\n\nThis is a transaction: it changes several streams, or none. `events` names their streams. " +
			"With `Prefer: return=all-states`, `streams` has their states.")
		problems = append(problems, api.CodeOutsideBoundary)
	}
	if commandType.Transaction && typ.Keyed {
		problems = append(problems, api.CodeOutsideKey)
	}

	b.addOperation(op, problems...)
}

// idParamOf returns the parameter for the stream that a command is sent to.
func idParamOf(typ *aggregates.Type) *huma.Param {
	if !typ.Keyed {
		return idParam
	}

	param := pathParam("id", "The stream ID. The part before its first colon is the partition key: k1 and k1:"+
		typ.Name+"-1 have the key k1. A transaction can use only streams with the same key.")
	param.Extensions = map[string]any{"x-partition-key": true}
	return param
}

// summaryOf returns the first sentence of a command's comment, without the message's name at its beginning: "PayOrder
// marks the order as paid. …" becomes "Marks the order as paid". Without a comment, it is the command's name.
func summaryOf(command aggregates.Command, comment string) string {
	sentence, _, _ := strings.Cut(comment+" ", ". ")
	sentence = strings.TrimSpace(sentence)
	firstWord, rest, _ := strings.Cut(sentence, " ")
	isMessageName := strings.HasSuffix(command.Type, "."+strings.TrimSuffix(firstWord, ":"))
	if isMessageName {
		sentence = rest
	}

	sentence = cmp.Or(sentence, strings.ReplaceAll(command.Name, "-", " "))
	first, size := utf8.DecodeRuneInString(sentence)
	return string(unicode.ToUpper(first)) + sentence[size:]
}

// DescribeBatch describes the operation that sends a batch of commands.
func DescribeBatch(builder *Builder, route *api.Route) {
	line := dtoOf[api.BatchLine](builder)
	// The Go field is raw JSON, so its generated schema would not show that it is an integer.
	builder.registry.Map()["BatchLine"].Properties["expectedVersion"] = &huma.Schema{
		Type:        huma.TypeInteger,
		Format:      "int64",
		Minimum:     new(0.0),
		Description: "The version that the aggregate must have; 0 if it must not exist.",
	}
	builder.addOperation(&huma.Operation{
		Method:      route.Method,
		Path:        route.Path,
		OperationID: "publishCommands",
		Tags:        []string{"batches"},
		Summary:     "Publish up to 1,000 commands",
		Description: "One command per line. The response has one line per command, in the same order. Each line is " +
			"the response to a single command, with an additional `status`. Commands to the same aggregate are " +
			"decided in the order of " +
			"their lines.",
		Parameters: []*huma.Param{header("Prefer", preferWaitText+preferReturnText), waitForHeader, metadataHeader},
		RequestBody: &huma.RequestBody{
			Required: true,
			Content:  map[string]*huma.MediaType{"application/x-ndjson": {Schema: line}},
		},
		Responses: map[string]*huma.Response{
			"200": {
				Description: "One line per command.",
				Content: map[string]*huma.MediaType{
					"application/x-ndjson": {
						Schema: &huma.Schema{
							AnyOf: []*huma.Schema{dtoOf[api.Accepted](builder), dtoOf[api.Problem](builder)},
						},
					},
				},
			},
		},
	}, api.CodeTooLarge, api.CodeMediaType)
}

// pathOf returns a route's path for an aggregate type.
func pathOf(rt *api.Route, t *aggregates.Type) string {
	return strings.Replace(rt.Path, "{aggregates}", t.Plural, 1)
}

// stateSchema returns the schema of an aggregate's state.
func (b *Builder) stateSchema(t *aggregates.Type) *huma.Schema {
	return &huma.Schema{
		AllOf: []*huma.Schema{
			b.message(t.Viewed().ProtoReflect().Descriptor(), received),
			{Type: huma.TypeObject, Required: []string{"id", "version"}, Properties: map[string]*huma.Schema{
				"id": {Type: huma.TypeString}, "version": {Type: huma.TypeInteger, Format: "int64"},
			}},
		},
	}
}

// acceptedSchema returns the schema of the response to an accepted command, with the state of the aggregate type.
func (b *Builder) acceptedSchema(t *aggregates.Type) *huma.Schema {
	return b.extend(t.Name+".Accepted", dtoOf[api.Accepted](b), "state", b.stateSchema(t))
}

// extend adds a named copy of the base schema in which one property is replaced. It returns a reference to the copy.
func (b *Builder) extend(name string, base *huma.Schema, property string, replacement *huma.Schema) *huma.Schema {
	original := b.registry.SchemaFromRef(base.Ref)
	narrowed := *original
	narrowed.Properties = maps.Clone(original.Properties)
	if old := original.Properties[property]; old != nil && replacement.Ref == "" {
		replacement.Description = old.Description
	}

	narrowed.Properties[property] = replacement
	b.registry.Map()[name] = &narrowed
	return &huma.Schema{Ref: SchemaPrefix + name}
}
