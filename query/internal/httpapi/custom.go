package httpapi

import (
	"errors"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// runCustomQuery responds with the result of a custom query.
func (h *Handler) runCustomQuery(call *api.Call, custom service.CustomQuery) error {
	req, err := api.QueryRequest(call)
	if err != nil {
		return err
	}

	args := reads.Arguments{Path: call.Vars, Params: map[string]string{}, IsDownload: isDownload(call)}
	for name := range call.Params.Values {
		args.Params[name] = call.Params.Values.Get(name)
	}

	if args.IsDownload {
		return h.downloadCustomQuery(call, req, custom, args)
	}

	result, err := h.service.RunCustomQuery(call.Request.Context(), req, custom, args)
	if err != nil {
		return customQueryError(wire.OneCategory(err))
	}

	return call.WriteTagged("", result)
}

// downloadCustomQuery responds with the rows of a custom query as CSV.
func (h *Handler) downloadCustomQuery(
	call *api.Call, req reads.Request, custom service.CustomQuery, args reads.Arguments,
) error {
	source, hasRows := rowSourceOf(custom.Type)
	if !hasRows {
		return api.NewProblem(api.CodeNotAcceptable, "The response has several arrays, so it cannot be one CSV file.")
	}

	return h.download(call, api.IDOfPath(custom.Path), func(file *csvFile) error {
		result, err := h.service.RunCustomQuery(call.Request.Context(), req, custom, args)
		if err != nil {
			return customQueryError(wire.OneCategory(err))
		}

		return source.write(file, result)
	})
}

// customQueryError turns a custom query's error about its input into a 400. The response contains the error's text,
// because the query's author has written that text for callers.
func customQueryError(err error) error {
	// api.ProblemOf has more specific problems for these errors.
	_, isFromService := errors.AsType[*readoptions.ArgumentError](err)
	_, isFromServer := errors.AsType[*readoptions.Failure](err)
	if isFromService || isFromServer || errors.Is(err, event.ErrNoTenant) {
		return err
	}
	if errors.Is(err, event.ErrMalformed) || errors.Is(err, event.ErrInvalid) {
		return api.NewProblem(api.CodeMalformed, err.Error())
	}

	return err
}
