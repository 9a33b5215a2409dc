package operatorapi

import (
	"context"
	"net/url"
	"strings"
)

// Client sends requests to a process, and identifies its caller there.
type Client interface {
	// Exchange sends a request to a target, which is a path with its query string. It encodes body as JSON unless that
	// is nil, and decodes the JSON of a successful response into result.
	Exchange(ctx context.Context, method, target string, body, result any) error
}

// Call requests the verb from a process.
func (v Verb[Request, Response]) Call(ctx context.Context, client Client, request Request) (Response, error) {
	target := v.Path
	query := url.Values{}
	for _, field := range v.fieldsOf(&request) {
		if field.In == "path" {
			target = strings.Replace(target, "{"+field.Name+"}", url.PathEscape(field.value), 1)
		} else if field.value != "" { // The server rejects empty values.
			query.Set(field.Name, field.value)
		}
	}

	if len(query) > 0 {
		target += "?" + query.Encode()
	}

	var body any
	if v.hasBody() {
		body = request
	}

	var response Response
	err := client.Exchange(ctx, v.Method, target, body, &response)
	return response, err
}
