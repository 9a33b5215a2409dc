package documents

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/queryapi"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// DescribeRelated describes the operation that lists the events with one correlation ID.
func DescribeRelated(d *Builder, rt *apicore.Route) {
	d.addQuery(rt, rt.Path, "listRelatedEvents", "events", "List events that belong together",
		"All events that followed from a request, in all streams: the events of its command, and the events of the "+
			"commands that reactors sent for them. They share a correlation ID, which is the `X-Request-Id` of the "+
			"request, or else the ID of the first command. Events of aggregates whose history the caller may not "+
			"see are omitted.",
		dtoOf[queryapi.RelatedList](d), nil)
	for _, p := range d.operations[len(d.operations)-1].Parameters {
		p.Required = p.Required || p.Name == "correlation"
	}
}

// DescribePreview describes, for each aggregate type, the operation that previews its commands.
func DescribePreview(d *Builder, rt *apicore.Route) {
	for _, t := range d.cfg.Aggregates {
		d.addQuery(rt, pathOf(rt, t), "preview_"+t.Name, t.Plural, "Preview the commands",
			fmt.Sprintf("Reports whether the %s would accept each command in its current state. Only commands that "+
				"the caller may send are listed. Nothing is sent.", t.Name),
			dtoOf[queryapi.PreviewList](d), []*huma.Param{idParam}, apicore.CodeNotFound, apicore.CodeUndecodable,
			apicore.CodeIncomplete)
	}
}

// DescribeCustomQuery describes a custom query.
func DescribeCustomQuery(custom queryservice.CustomQuery) func(*Builder, *apicore.Route) {
	return func(d *Builder, rt *apicore.Route) {
		tag := strings.Split(custom.Path, "/")[2]
		summary := strings.TrimSuffix(custom.Summary, ".")
		d.addQuery(rt, rt.Path, "own_"+operationID(custom.Path), tag, summary, "", d.dto(custom.Type),
			pathParams(custom.Path), apicore.CodeNotFound)
	}
}

// pathParams describes the variables of a path that an application adds.
func pathParams(path string) (vars []*huma.Param) {
	for _, v := range pathVariable.FindAllStringSubmatch(path, -1) {
		if v[1] == "id" {
			vars = append(vars, idParam)
		} else {
			vars = append(vars, pathParam(v[1], "Any text."))
		}
	}

	return vars
}

func operationID(path string) string {
	return strings.NewReplacer("/v1/", "", "/", "_", "-", "_", "{", "", "}", "").Replace(path)
}

// DescribeComposite describes a route whose response combines other responses.
func DescribeComposite(composite compose.Route) func(*Builder, *apicore.Route) {
	return func(d *Builder, rt *apicore.Route) {
		about := "The response has a member for each of these requests, which are sent in parallel, as the caller. " +
			"If an optional request fails, its member is null, and `errors` contains its problem.\n"
		for _, part := range composite.Parts {
			about += "\n- `" + part.Name + "`: `GET " + part.Get + "`"
			if part.Optional {
				about += " (optional)"
			}
		}

		tag := strings.Split(composite.Path, "/")[2]
		summary := strings.TrimSuffix(composite.Summary, ".")
		d.addQuery(rt, rt.Path, "composite_"+operationID(composite.Path), tag, summary, about, dtoOf[map[string]any](d),
			pathParams(composite.Path), apicore.CodeNotFound)
	}
}

// DescribePipeline describes the operation that returns the status of the pipeline.
func DescribePipeline(d *Builder, rt *apicore.Route) {
	op := &huma.Operation{
		Method:      rt.Method,
		Path:        rt.Path,
		OperationID: "getPipeline",
		Tags:        []string{"pipeline"},
		Summary:     "Get the status of the pipeline",
		Description: "The throughput of commands and events, and the progress of all consumers, in all processes.",
	}
	op.Responses = map[string]*huma.Response{
		"200": {Description: "OK", Content: jsonBody(dtoOf[pipelineapi.PipelineStatus](d))},
	}
	d.addOperation(op, apicore.CodeUnavailable)
}

// DescribeRepair describes an operation that repairs a consumer.
func DescribeRepair(id, summary, about string) func(*Builder, *apicore.Route) {
	return func(d *Builder, rt *apicore.Route) {
		op := &huma.Operation{
			Method:      rt.Method,
			Path:        rt.Path,
			OperationID: id,
			Tags:        []string{"pipeline"},
			Summary:     summary,
			Description: about,
			Parameters:  []*huma.Param{pathParam("consumer", "The name of the read model, reactor or subscriber.")},
		}
		for _, p := range rt.Query {
			op.Parameters = append(op.Parameters, &huma.Param{
				Name:        p.Name,
				In:          "query",
				Description: p.Description,
				Schema:      p.SchemaOf(),
			})
		}

		op.Responses = map[string]*huma.Response{
			"200": {Description: "OK", Content: jsonBody(dtoOf[pipelineapi.Repair](d))},
		}
		d.addOperation(op, apicore.CodeNotFound, apicore.CodeUnavailable)
	}
}

// DescribeEndpoint describes an endpoint of a feature.
func DescribeEndpoint(endpoint queryapi.Endpoint) func(*Builder, *apicore.Route) {
	return func(d *Builder, rt *apicore.Route) {
		body := d.stateSchema(endpoint.Of)
		problems := []string{apicore.CodeNotFound}
		switch {
		case endpoint.Paged:
			items := &huma.Schema{Type: huma.TypeArray, Items: body}
			body = d.extend(endpoint.Of.Name+".List", dtoOf[queryapi.StatePage](d), "items", items)
			problems = nil
		case endpoint.Response != nil:
			body = d.dto(reflect.TypeOf(endpoint.Response))
		}

		d.addQuery(rt, rt.Path, endpoint.ID, endpoint.Of.Plural, endpoint.Summary, endpoint.About, body,
			pathParams(endpoint.Path), problems...)
		op := d.operations[len(d.operations)-1]
		op.Parameters = slices.DeleteFunc(op.Parameters, func(p *huma.Param) bool {
			return endpoint.Reads.Name == "" && (p.Name == "Cqrs-After" || p.Name == "Prefer")
		})
		for _, p := range op.Parameters {
			p.Required = p.Required || slices.ContainsFunc(endpoint.Params, func(declared queryapi.Param) bool {
				return declared.Name == p.Name && declared.OneOf == nil
			})
		}
	}
}
