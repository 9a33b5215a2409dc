package documents

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

func (b *builder) addCommand(typ *aggregates.Type, commandType aggregates.Command) {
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

// exampleOf returns the example that a command was registered with, or nil if there is none.
func exampleOf(command aggregates.Command) any {
	if command.Example == "" {
		return nil
	}

	return json.RawMessage(command.Example)
}

// addBatch completes and adds the operation that sends a batch of commands.
func (b *builder) addBatch(op *huma.Operation) {
	line := dtoOf[api.BatchLine](b)
	// The Go field is raw JSON, so its generated schema would not show that it is an integer.
	b.registry.Map()["BatchLine"].Properties["expectedVersion"] = &huma.Schema{
		Type:        huma.TypeInteger,
		Format:      "int64",
		Minimum:     new(0.0),
		Description: "The version that the aggregate must have; 0 if it must not exist.",
	}
	op.Parameters = []*huma.Param{header("Prefer", preferWaitText+preferReturnText), waitForHeader, metadataHeader}
	op.RequestBody = &huma.RequestBody{
		Required: true,
		Content:  map[string]*huma.MediaType{"application/x-ndjson": {Schema: line}},
	}
	result := &huma.Schema{AnyOf: []*huma.Schema{dtoOf[api.Accepted](b), dtoOf[api.Problem](b)}}
	op.Responses["200"] = &huma.Response{
		Description: "One line per command.",
		Content:     map[string]*huma.MediaType{"application/x-ndjson": {Schema: result}},
	}
	b.addOperation(op, api.CodeTooLarge, api.CodeMediaType)
}
