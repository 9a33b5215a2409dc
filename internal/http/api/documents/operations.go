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
	d.queryOp(rt, rt.Path, "listRelatedEvents", "events", "List events that belong together",
		"Everything that followed from a request, in all streams: the events of its command, and those of the "+
			"commands that reactors sent for them. "+
			"They share a correlation ID: the `X-Request-Id` of the request or, without one, the ID of the first "+
			"command. Events of aggregates whose history the caller may not see are left out.",
		dtoOf[queryapi.RelatedList](d), nil)
	for _, p := range d.operations[len(d.operations)-1].Parameters {
		p.Required = p.Required || p.Name == "correlation"
	}
}

// DescribePreview describes, for each aggregate type, the operation that previews its commands.
func DescribePreview(d *Builder, rt *apicore.Route) {
	for _, t := range d.cfg.Aggregates {
		d.queryOp(rt, pathOf(rt, t), "preview_"+t.Name, t.Plural, "Preview the commands",
			fmt.Sprintf("Which commands the %s would accept in its current state, of those that the caller may "+
				"send. Nothing is sent.", t.Name),
			dtoOf[queryapi.PreviewList](d), []*huma.Param{idParam}, apicore.CodeNotFound, apicore.CodeUndecodable,
			apicore.CodeIncomplete)
	}
}

// DescribeCustomQuery describes a custom query.
func DescribeCustomQuery(custom queryservice.CustomQuery) func(*Builder, *apicore.Route) {
	return func(d *Builder, rt *apicore.Route) {
		tag := strings.Split(custom.Path, "/")[2]
		summary := strings.TrimSuffix(custom.Summary, ".")
		d.queryOp(rt, rt.Path, "own_"+operationID(custom.Path), tag, summary, "", d.dto(custom.Type),
			pathParams(custom.Path), apicore.CodeNotFound)
	}
}

// pathParams describes the variables of a path that a program adds.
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
func DescribeComposite(r compose.Route) func(*Builder, *apicore.Route) {
	return func(d *Builder, rt *apicore.Route) {
		about := "The response has a member for each of these requests, which are sent in parallel, as the caller. " +
			"An optional one that fails is null, and `errors` has its problem.\n"
		for _, p := range r.Parts {
			about += "\n- `" + p.Name + "`: `GET " + p.Get + "`"
			if p.Optional {
				about += " (optional)"
			}
		}

		d.queryOp(rt, rt.Path, "composite_"+operationID(r.Path), strings.Split(r.Path, "/")[2],
			strings.TrimSuffix(r.Summary, "."), about,
			d.dto(reflect.TypeFor[map[string]any]()), pathParams(r.Path), apicore.CodeNotFound)
	}
}

// DescribePipeline describes the operation that returns the status of the pipeline.
func DescribePipeline(d *Builder, rt *apicore.Route) {
	op := &huma.Operation{
		Method:      rt.Method,
		Path:        rt.Path,
		OperationID: "getPipeline",
		Tags:        []string{"pipeline"},
		Summary:     "See the pipeline at work",
		Description: "How commands become events, and how far everything is that reads them, in all processes.",
	}
	op.Responses = map[string]*huma.Response{
		"200": {Description: "OK", Content: jsonBody(dtoOf[pipelineapi.PipelineStatus](d))},
	}
	d.operation(op, apicore.CodeUnavailable)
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
		d.operation(op, apicore.CodeNotFound, apicore.CodeUnavailable)
	}
}

// DescribeEndpoint describes an endpoint of a feature.
func DescribeEndpoint(e queryapi.Endpoint) func(*Builder, *apicore.Route) {
	return func(d *Builder, rt *apicore.Route) {
		body := d.state(e.Of)
		problems := []string{apicore.CodeNotFound}
		switch {
		case e.Paged:
			body = d.extend(e.Of.Name+".List",
				dtoOf[queryapi.StatePage](d), "items", &huma.Schema{Type: huma.TypeArray, Items: body})
			problems = nil
		case e.Response != nil:
			body = d.dto(reflect.TypeOf(e.Response))
		}

		d.queryOp(rt, rt.Path, e.ID, e.Of.Plural, e.Summary, e.About, body, pathParams(e.Path), problems...)
		op := d.operations[len(d.operations)-1]
		op.Parameters = slices.DeleteFunc(op.Parameters, func(p *huma.Param) bool {
			return e.Reads.Name == "" && (p.Name == "Cqrs-After" || p.Name == "Prefer")
		})
		for _, p := range op.Parameters {
			p.Required = p.Required || slices.ContainsFunc(e.Params, func(own queryapi.Param) bool {
				return own.Name == p.Name && own.OneOf == nil
			})
		}
	}
}
