package pages

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
)

// errTooLarge means that the API's response exceeds maxResponse.
var errTooLarge = errors.New("the response is too large")

// Exchange implements operatorapi.Client, for the logged-in user.
func (c *call) Exchange(ctx context.Context, method, target string, body, result any) error {
	if err := c.refreshIfExpiring(); err != nil { // A refresh that ctx interrupts could lose the new tokens.
		return err
	}

	original := c.r
	c.r = original.WithContext(ctx)
	defer func() { c.r = original }()

	var text []byte
	if _, err := c.requestAsUser(method, target, body, &text); err != nil {
		return err
	}
	if len(text) == maxResponse {
		return errTooLarge
	}

	return json.Unmarshal(text, result)
}

// callVerb requests a verb of the API for operators.
func callVerb[Request, Response any](c *call, verb operatorapi.Verb[Request, Response], r Request) (Response, error) {
	return verb.Call(c.r.Context(), c, r)
}

// callOptional is like callVerb, for a part of a page that must not delay the other parts while a server hangs.
func callOptional[Request, Response any](
	c *call, verb operatorapi.Verb[Request, Response], r Request,
) (Response, error) {
	ctx, cancel := context.WithTimeout(c.r.Context(), optionalTimeout)
	defer cancel()
	return verb.Call(ctx, c, r)
}
