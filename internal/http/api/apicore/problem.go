package apicore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
)

// Problem is an error as callers see it (RFC 9457), and an error in this package.
type Problem struct {
	Type     string             `json:"type" doc:"URI reference to a description of this kind of problem." format:"uri-reference"`
	Title    string             `json:"title" doc:"The kind of problem, in words."`
	Status   int                `json:"status" doc:"The HTTP status code."`
	Detail   string             `json:"detail,omitempty" doc:"What went wrong with this request."`
	Instance string             `json:"instance,omitempty" doc:"The path of the request." format:"uri-reference"`
	Code     string             `json:"code" doc:"Stable name of the problem, in snake_case."`
	TraceID  string             `json:"traceId,omitempty" doc:"Identifies the request in logs and traces."`
	Errors   []event.FieldError `json:"errors,omitempty" doc:"The fields or parameters at fault."`

	CommandID string          `json:"commandId,omitempty" doc:"ID of the command."`
	Outcome   string          `json:"outcome,omitempty" doc:"The command's outcome." enum:"rejected,conflict,denied,invalid"`
	Version   *int64          `json:"version,omitempty" doc:"Version of the aggregate that refused the command; 0 if it does not exist, absent if the caller may not read it."`
	State     json.RawMessage `json:"state,omitempty" doc:"State of the aggregate that refused the command; null if it does not exist, if the caller may not read it, and with Prefer: return=minimal. A large one is read as that of an accepted command."`

	Streams  []StreamState `json:"streams,omitempty" doc:"The other streams that a rejected transaction has commanded, unchanged, as far as the caller may read them."`
	Sent     *Sent         `json:"sent,omitempty" doc:"The command itself; only where its outcome is requested by its ID."`
	Accepted *Accepted     `json:"accepted,omitempty" doc:"The answer to the command itself, if it was accepted. The problem is then that of a command that followed from it while the caller waited (Cqrs-Await)."`

	header http.Header
}

// Error returns the code and the detail, for logs.
func (p *Problem) Error() string { return p.Code + ": " + p.Detail }

// Codes of the problems that do not come from a domain.
const (
	CodeMalformed        = "malformed_request"
	CodeUnknownAggregate = "unknown_aggregate"
	CodeUnknownCommand   = "unknown_command"
	CodeNotFound         = "not_found"
	CodeCommandNotFound  = "command_not_found"
	CodeNotYet           = "not_yet"
	CodeMethod           = "method_not_allowed"
	CodeNotAcceptable    = "not_acceptable"
	CodeTooLarge         = "request_too_large"
	CodeMediaType        = "unsupported_media_type"
	CodeConflict         = "version_conflict"
	CodeInvalid          = "invalid_command"
	CodeUnauthenticated  = "unauthenticated"
	CodeDenied           = "permission_denied"
	CodeUnavailable      = "unavailable"
	CodeUnknownOutcome   = "outcome_unknown"
	CodeBehind           = "projection_behind"
	CodeUndecodable      = "undecodable_event"
	CodeIncomplete       = "history_incomplete"
	CodeInternal         = "internal"
	CodeNoTenant         = producer.CodeTenantRequired
	CodeOutsideBoundary  = producer.CodeOutsideBoundary
	CodeStepOnly         = producer.CodeStepOnly

	// The processor's codes for commands that were not sent over HTTP; codeEventTooLarge is rare, but can happen there,
	// too.
	CodeMalformedCommand = "malformed_command"
	CodeWrongPartition   = "wrong_partition"
	CodePrincipalInvalid = "principal_invalid"
	CodeEventTooLarge    = "event_too_large"
)

// GatewayCodes are the codes with which a gateway in front of the API may answer any request.
var GatewayCodes = []string{"cross_origin", "request_timeout", "rate_limited", "bad_gateway", "gateway_timeout"}

// ProblemKind documents a code; see problemKinds.
type ProblemKind struct {
	Code   string
	Status int
	Title  string
	Text   string
}

// ProblemKinds has all codes except those of domains, in the order in which /docs lists them.
var ProblemKinds = []ProblemKind{
	{
		CodeMalformed,
		400,
		"Malformed request",
		"A header, a parameter, an ID or the JSON of the request cannot be parsed; errors names the part at fault, " +
			"if there is one.",
	},
	{
		CodeUnauthenticated,
		401,
		"Unauthenticated",
		"The access token is missing, invalid or expired. Log in, or refresh it.",
	},
	{CodeDenied, 403, "Permission denied", "The principal may not do this."},
	{
		CodeNoTenant,
		403,
		"Tenant required",
		"The streams belong to tenants, but the caller has none. A service names one in the header Cqrs-Tenant.",
	},
	{"cross_origin", 403, "Cross-origin request", "A page of another site sent a request that would change something."},
	{CodeNotFound, 404, "Not found", "Nothing has that ID, or the path does not exist."},
	{CodeUnknownAggregate, 404, "Unknown aggregate", "No aggregate type has that name."},
	{CodeUnknownCommand, 404, "Unknown command", "The aggregate type has no public command of that name."},
	{CodeCommandNotFound, 404, "Command not found", "There is no outcome for that command, or not yet."},
	{CodeNotYet, 404, "Not yet", "The aggregate exists, but not at the requested version or time."},
	{
		CodeMethod,
		405,
		"Method not allowed",
		"The path does not support that method; the header Allow lists those that it does.",
	},
	{
		CodeNotAcceptable,
		406,
		"Not acceptable",
		"The request asks for server-sent events, but the operation cannot be a live query.",
	},
	{"request_timeout", 408, "Request timeout", "The body did not arrive in time."},
	{
		CodeRejected,
		409,
		"Rejected",
		"The aggregate's rules do not allow the command in its current state. The code comes from the aggregate, or " +
			"is not_unique or transaction_too_large; version and state show what the command was decided on.",
	},
	{
		CodeConflict,
		412,
		"Version conflict",
		"The aggregate is not at the expected version; version and state are its current ones.",
	},
	{CodeTooLarge, 413, "Request too large", "The body is larger than the limit."},
	{
		CodeMediaType,
		415,
		"Unsupported media type",
		"The body has a content type that the operation does not accept, or it is compressed.",
	},
	{
		CodeMalformedCommand,
		400,
		"Malformed command",
		"The record on the commands topic cannot be read as a command. It was not sent over HTTP, where such a " +
			"request is refused.",
	},
	{
		CodeWrongPartition,
		422,
		"Wrong partition",
		"The command is not on its stream's partition. It was not sent over HTTP; its producer needs a murmur2 " +
			"partitioner.",
	},
	{
		CodePrincipalInvalid,
		403,
		"Principal invalid",
		"The signature that identifies the principal is not valid: it is for another command, was made with another " +
			"key, or has expired.",
	},
	{CodeEventTooLarge, 422, "Event too large", "An event that the command would cause is larger than the limit."},
	{CodeInvalid, 422, "Invalid command", "The command breaks rules of its schema; errors names the fields."},
	{
		CodeStepOnly,
		422,
		"Step only",
		"The command is only a step of transactions. It was not sent over HTTP, where it has no endpoint.",
	},
	{CodeReused, 422, "Command ID reused", "The idempotency key has already been used for another command."},
	{
		"rate_limited",
		429,
		"Too many requests",
		"There were too many requests, or the caller has too many live queries. The header Retry-After says when to " +
			"try again, RateLimit how many requests are left.",
	},
	{CodeInternal, 500, "Internal error", "The server failed. Quote the traceId when you report it."},
	{
		CodeOutsideBoundary,
		500,
		"Outside the boundary",
		"The transaction uses an aggregate type that is not in its consistency boundary. That is a mistake in the " +
			"program; nothing was changed.",
	},
	{CodeUndecodable, 500, "Undecodable event", "This version of the server cannot read an event of the stream."},
	{CodeIncomplete, 500, "History incomplete", "Events of the stream are missing from the history."},
	{"bad_gateway", 502, "Bad gateway", "A server behind the gateway gave an answer that cannot be passed on."},
	{
		CodeUnavailable,
		503,
		"Unavailable",
		"A server that this one depends on does not answer. If the request was a command, it was not published; " +
			"send it again.",
	},
	{
		CodeBehind,
		503,
		"Projection behind",
		"The read model did not reach the positions in Cqrs-After in time. Try again.",
	},
	{"gateway_timeout", 504, "Gateway timeout", "A server behind the gateway did not answer in time."},
	{
		CodeUnknownOutcome,
		504,
		"Outcome unknown",
		"The command was sent, but there is no outcome yet. Send it again with the same Idempotency-Key, or get its " +
			"outcome by its ID.",
	},
}

const (
	CodeRejected = "rejected"
	CodeReused   = "command_id_reused"
)

// NewProblem returns a Problem for a code in problemKinds.
func NewProblem(code, detail string, errs ...event.FieldError) *Problem {
	for _, k := range ProblemKinds {
		if k.Code == code {
			return &Problem{
				Type:   "/docs#problem-" + code,
				Title:  k.Title,
				Status: k.Status,
				Code:   code,
				Detail: detail,
				Errors: errs,
			}
		}
	}

	return NewProblem(CodeInternal, "")
}

// Malformed returns a 400 that names the header, parameter or part of the path at fault.
func Malformed(where, message string) *Problem {
	return NewProblem(CodeMalformed, where+": "+message, event.FieldError{Field: where, Message: message})
}

// WithHeader sets a header of the problem's response, and returns the problem.
func (p *Problem) WithHeader(header, value string) *Problem {
	if p.header == nil {
		p.header = http.Header{}
	}

	p.header.Set(header, value)
	return p
}

// ProblemOf decides what a caller learns of an error. Only text written for callers gets through; messages from
// servers, drivers and the system stay in the log.
func ProblemOf(err error) *Problem {
	var p *Problem
	var sort *readstore.BadSortError
	var unread *readstore.EventError
	var large *http.MaxBytesError
	var rebuilding *readstore.RebuildingError
	var denied *queryservice.DeniedError
	var argument *queryservice.ArgumentError
	var search *queryservice.SearchError
	err = event.OneCategory(err)
	switch {
	case errors.As(err, &p):
		return p
	case errors.As(err, &denied):
		return NewProblem(CodeDenied, denied.Detail)
	case errors.As(err, &argument):
		return Malformed(argument.Name, argument.Message)
	case errors.As(err, &search):
		return NewProblem(CodeMalformed, search.Message, event.FieldError{Field: "q", Message: search.Message})
	case errors.Is(err, queryservice.ErrNoOutcome):
		return NewProblem(CodeCommandNotFound, "There is no outcome for that command, or not yet.")
	case errors.As(err, &large):
		return TooLarge(large.Limit)
	case errors.As(err, &sort):
		return Malformed("sort", sort.Error())
	case errors.As(err, &rebuilding):
		detail := "The field " + rebuilding.Field + " cannot be used until the list is rebuilt. Try again later."
		return NewProblem(CodeUnavailable, detail).WithHeader("Retry-After", "5")
	case errors.Is(err, event.ErrNoTenant):
		return NewProblem(CodeNoTenant, "Your login has no tenant. A service names one in the header "+TenantHeader+".")
	case errors.Is(err, readstore.ErrBadCursor):
		return Malformed("cursor", "it does not belong to this query; leave it out to start from the beginning")
	case errors.Is(err, query.ErrBehind):
		return NewProblem(CodeBehind, "The read model did not reach the requested positions in time.").
			WithHeader("Retry-After", "1")
	case errors.Is(err, query.ErrNotYet):
		return NewProblem(CodeNotYet, "The aggregate exists, but not at that version or time.")
	case errors.Is(err, event.ErrNotFound):
		return NewProblem(CodeNotFound, "Nothing has that ID.")
	case errors.As(err, &unread):
		return NewProblem(CodeUndecodable,
			fmt.Sprintf("This version of the server cannot read event %d of the stream, of type %s.",
				unread.Version, unread.Type))
	case errors.Is(err, event.ErrCorrupt):
		return NewProblem(CodeIncomplete,
			"Events of the stream are missing from the history; an operator must look into it.")
	case errors.Is(err, event.ErrUnavailable), errors.Is(err, context.DeadlineExceeded), errors.Is(err,
		context.Canceled):
		return NewProblem(CodeUnavailable, "A server that this one depends on does not answer; nothing was changed.").
			WithHeader("Retry-After", "1")
	}

	return NewProblem(CodeInternal, "Something went wrong in the server.")
}

// Unreadable returns the 400 for a body that the codec refused. The codec's messages are written for callers.
func Unreadable(err error) *Problem {
	text := strings.TrimPrefix(err.Error(), event.ErrMalformed.Error()+": ")
	p := NewProblem(CodeMalformed, text)
	if _, rest, ok := strings.Cut(text, `unknown field "`); ok {
		if field, _, ok := strings.Cut(rest, `"`); ok {
			p.Errors = []event.FieldError{{Field: field, Message: "there is no such field"}}
		}
	}

	return p
}

// TooLarge returns the 413 for a body that exceeds a limit in bytes.
func TooLarge(most int64) *Problem {
	return NewProblem(CodeTooLarge, fmt.Sprintf("The body is larger than the limit of %d bytes.", most))
}

// CausedProblem is a Problem with a cause, which only the log shows.
type CausedProblem struct {
	*Problem
	Cause error
}

// Error returns the texts of the problem and its cause.
func (p *CausedProblem) Error() string { return p.Problem.Error() + ": " + p.Cause.Error() }

// Unwrap returns the problem and its cause.
func (p *CausedProblem) Unwrap() []error { return []error{p.Problem, p.Cause} }
