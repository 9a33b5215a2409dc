package documents

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/routeapi"
)

// pathVariable matches a variable in a path, such as {id}. Group 1 is its name.
var pathVariable = regexp.MustCompile(`\{(\w+)\}`)

// addEndpoint adds the operations of an endpoint. Its errors wrap event.ErrConfig.
func (b *builder) addEndpoint(e api.Endpoint) error {
	for _, code := range e.Problems {
		if !slices.ContainsFunc(b.problemKinds, func(k api.ProblemKind) bool { return k.Code == code }) {
			return fmt.Errorf("%w: api: %s returns the problem %s, which is not described", event.ErrConfig, e, code)
		}
	}

	switch {
	case e.ID == "":
		return nil
	case e.IsPerAggregate():
		return b.addPerAggregate(e)
	case e.Kind == api.Query:
		b.addQuery(e)
	case e.Kind == api.Batch:
		b.addBatch(newOperation(e))
	case e.Kind == api.Custom:
		b.addCustom(e)
	default:
		return b.addPlain(e)
	}

	return nil
}

// addPerAggregate adds an endpoint once for each aggregate type, or for each public command of each type.
func (b *builder) addPerAggregate(general api.Endpoint) error {
	for _, typ := range b.cfg.Aggregates {
		if general.Kind == api.Command {
			for _, command := range typ.Commands {
				if command.Public {
					b.addCommand(typ, command)
				}
			}

			continue
		}

		e := general
		e.Path = strings.Replace(e.Path, "{aggregates}", typ.Plural, 1)
		e.ID += "_" + typ.Name
		e.Tag = typ.Plural
		e.About = strings.ReplaceAll(e.About, "{aggregate}", typ.Name)
		e.Of = typ
		if err := b.addEndpoint(e); err != nil {
			return err
		}
	}

	return nil
}

// newOperation returns the operation of an endpoint, without its bodies.
func newOperation(e api.Endpoint) *huma.Operation {
	op := &huma.Operation{
		Method:      e.Method,
		Path:        e.Path,
		OperationID: e.ID,
		Tags:        []string{e.Tag},
		Summary:     strings.TrimSuffix(e.Summary, "."),
		Description: e.About,
		Responses:   map[string]*huma.Response{},
	}
	if e.Permission == api.Public {
		op.Security = []map[string][]string{} // an empty list means that no token is needed
	}
	if role := e.Permission.Role(); role != "" {
		op.Description += "\n\nThis requires the role `" + role + "`."
	}

	for _, match := range pathVariable.FindAllStringSubmatch(e.Path, -1) {
		switch name := match[1]; {
		case slices.ContainsFunc(e.Params, func(p api.Param) bool { return p.In == "path" && p.Name == name }):
		case e.Kind == api.Custom:
			op.Parameters = append(op.Parameters, pathParam(name, "One segment of the path."))
		case name == "id":
			op.Parameters = append(op.Parameters, idParam)
		default:
			op.Parameters = append(op.Parameters, pathParam(name, "Any text."))
		}
	}

	for _, param := range e.Params {
		op.Parameters = append(op.Parameters, paramOf(param))
	}

	return op
}

func (b *builder) addQuery(e api.Endpoint) {
	op := newOperation(e)
	if !e.NoReadModel {
		op.Parameters = append(op.Parameters, positionHeaders...)
	}

	op.Parameters = append(op.Parameters, revalidationHeader)
	body := b.responseSchema(e, e.Responses[0].Type)
	ok := &huma.Response{
		Description: "OK",
		Content:     jsonBody(body),
		Headers:     responseHeaders("ETag", "Cqrs-Position", "Cqrs-Stale"),
	}
	if e.Live { // the same schema, so that generated clients have one type for both
		ok.Content[api.EventsContentType] = &huma.MediaType{Schema: body}
		ok.Description = "OK. With `Accept: text/event-stream`, this is a live query: the response " +
			"is the data of each server-sent event."
	}

	if e.Download {
		ok.Content[api.CSVContentType] = &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString}}
		ok.Description += " With `Accept: text/csv`, the response is a file with the rows of all pages."
	}

	if e.Table != nil {
		op.Extensions = map[string]any{"x-table": describeTable(e.Table)}
	}

	op.Responses["200"] = ok
	op.Responses["304"] = &huma.Response{Description: "An entity tag in If-None-Match is still current."}
	b.addOperation(op, append(slices.Clip(e.Problems), api.CodeBehind, api.CodeQueryTimeout, api.CodeQueryTooLarge)...)
	if e.Permission == api.OptionalLogin { // OpenAPI expresses that by an empty security requirement.
		op.Security = append([]map[string][]string{{}}, op.Security...)
		op.Description = strings.TrimSpace(op.Description +
			"\n\nThis query is public: it needs no login if a policy permits it. An invalid token is rejected.")
	}
}

func (b *builder) addPlain(e api.Endpoint) error {
	op := newOperation(e)
	if e.Request.Type != nil {
		content, err := b.contentOf(e.Request)
		if err != nil {
			return err
		}

		op.RequestBody = &huma.RequestBody{Required: true, Content: content}
	}

	for _, response := range e.Responses {
		content, err := b.contentOf(response)
		if err != nil {
			return err
		}

		op.Responses[strconv.Itoa(response.Status)] = &huma.Response{Description: "OK", Content: content}
	}

	b.addOperation(op, e.Problems...)
	return nil
}

// contentOf describes a body. Its example is converted to JSON, so that the document shows it as it is sent.
func (b *builder) contentOf(body api.Body) (map[string]*huma.MediaType, error) {
	if body.Type == nil {
		return nil, nil
	}

	content := &huma.MediaType{Schema: &huma.Schema{}}
	if body.Type.Kind() != reflect.Map { // A map has a format that others define.
		content.Schema = b.dto(body.Type)
	}

	encoded, err := json.Marshal(body.Example)
	if err == nil {
		err = json.Unmarshal(encoded, &content.Example)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: api: an example is not valid as JSON: %w", event.ErrConfig, err)
	}

	return map[string]*huma.MediaType{cmp.Or(body.ContentType, "application/json"): content}, nil
}

// addCustom adds a custom route. Its bodies are unknown, unless the route declares their types.
func (b *builder) addCustom(e api.Endpoint) {
	op := newOperation(e)
	op.OperationID = b.unusedID(e.ID)
	if e.Request.Type != nil {
		op.RequestBody = &huma.RequestBody{Required: true, Content: b.routeBody(e.Request.Type, sent)}
	}

	for _, response := range e.Responses {
		op.Responses[strconv.Itoa(response.Status)] = &huma.Response{
			Description: cmp.Or(http.StatusText(response.Status), "Success"),
			Content:     b.routeBody(response.Type, received),
		}
	}

	if len(op.Responses) == 0 {
		op.Responses["2XX"] = &huma.Response{Description: "The application defines the response."}
	}

	b.addOperation(op, api.CodeTooLarge)
}

// unusedID appends underscores to an operation ID until no other operation has it. Different paths, such as /a/b and
// /a-b, can result in the same ID.
func (b *builder) unusedID(id string) string {
	for slices.ContainsFunc(b.operations, func(op *huma.Operation) bool { return op.OperationID == id }) {
		id += "_"
	}

	return id
}

// routeBody describes a JSON body whose type a custom route has declared.
func (b *builder) routeBody(body reflect.Type, dir direction) map[string]*huma.MediaType {
	var schema *huma.Schema
	if message := routeapi.MessageOf(body); message != nil {
		schema = b.message(message, dir)
	} else {
		schema = b.registry.Schema(body, true /* allowRef */, "Body" /* the name of an anonymous struct */)
	}

	return map[string]*huma.MediaType{"application/json": {Schema: schema}}
}
