package operatorapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// MaxRequestBytes limits the body of a request.
const MaxRequestBytes = 8 << 20

// serve responds with the result of the verb's method. The router has checked the caller's permission.
func (v Verb[Request, Response]) serve(service Service, call *api.Call) error {
	var request Request
	if v.hasBody() {
		if err := decodeBody(call, &request); err != nil {
			return err
		}
	}

	for _, field := range v.fieldsOf(&request) {
		field.read(call)
	}

	if err := call.Params.Err(); err != nil {
		return err
	}

	ctx := WithAuthor(call)
	result, err := v.do(service, ctx, request)
	isChange := v.Method == http.MethodPost && !v.changesNothing
	if isChange {
		service.ClearCache() // A change that has failed may have taken effect in part.
	}

	switch {
	case err != nil:
		return problemOf(ctx, err, isChange)
	case v.hasETag:
		return call.WriteTagged("", result)
	default:
		return call.WriteJSON(http.StatusOK, result)
	}
}

func decodeBody(call *api.Call, request any) error {
	body, err := io.ReadAll(http.MaxBytesReader(call.Conn, call.Request.Body, MaxRequestBytes))
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return api.TooLarge(tooLarge.Limit)
	}
	if err != nil {
		return api.NewProblem(api.CodeMalformed, "The body could not be read completely.")
	}

	if err := strictjson.Decode(body, request); err != nil {
		return api.NewProblem(api.CodeMalformed, fmt.Sprintf("The body is not valid: %.200s", err))
	}

	return nil
}

// problemOf converts the error of a verb's method. The errors that an operator can cause are written for operators, so
// their texts are disclosed. Other errors can quote servers and records. Only the holder of the operator's token sees
// them, who needs them during an incident, and who may read everything anyway.
func problemOf(ctx context.Context, err error, isChange bool) error {
	var problem api.Problem
	switch {
	case isChange && api.IsUnavailable(err):
		// The usual text claims that nothing was changed, but a change is recorded before it is applied.
		problem = *api.NewProblem(api.CodeUnavailable, readstore.Reason(err)+" The request may "+
			"have been recorded, and may take effect. Repeat it unchanged; the subcommand `operations` shows what is "+
			"recorded.").With("Retry-After", "1")
	case errors.Is(err, event.ErrNotFound):
		return api.NewProblem(api.CodeNotFound, strings.TrimPrefix(err.Error(), event.ErrNotFound.Error()+": "))
	case errors.Is(err, event.ErrInvalid):
		return api.NewProblem(api.CodeMalformed, api.ValidationMessage(err))
	default:
		problem = *api.ProblemOf(err)
	}

	if problem.Status >= http.StatusInternalServerError && hasSharedToken(principal.FromContext(ctx)) {
		problem.Detail += " Cause: " + err.Error()
	}

	return problem.Because(err)
}
