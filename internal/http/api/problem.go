package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Problem is the body of an error response (RFC 9457). It implements error, so handlers can return it.
type Problem struct {
	Type     string             `json:"type" doc:"URI reference to a description of this kind of problem." format:"uri-reference"`
	Title    string             `json:"title" doc:"A short name for the kind of problem."`
	Status   int                `json:"status" doc:"The HTTP status code."`
	Detail   string             `json:"detail,omitempty" doc:"What went wrong with this request."`
	Instance string             `json:"instance,omitempty" doc:"The path of the request." format:"uri-reference"`
	Code     string             `json:"code" doc:"Stable name of the problem, in snake_case."`
	TraceID  string             `json:"traceId,omitempty" doc:"Identifies the request in logs and traces."`
	Errors   []event.FieldError `json:"errors,omitempty" doc:"The invalid fields or parameters."`

	CommandID string          `json:"commandId,omitempty" doc:"ID of the command."`
	Outcome   string          `json:"outcome,omitempty" doc:"The command's outcome." enum:"rejected,conflict,denied,invalid"`
	Version   *int64          `json:"version,omitempty" doc:"Version of the aggregate when the command was decided. It is 0 if the aggregate does not exist, and absent if the caller may not read the aggregate."`
	State     json.RawMessage `json:"state,omitempty" doc:"State of the aggregate when the command was decided. It is null if the aggregate does not exist, if the caller may not read the aggregate, and with Prefer: return=minimal. A large state is read from the history, as for an accepted command."`

	StateOmitted bool `json:"stateOmitted,omitempty" doc:"True if the state is null because the states of a batch exceed 16 MiB. The last line of each stream still has its state."`

	EarlierAttempts string `json:"earlierAttempts,omitempty" enum:"unknown" doc:"They may have succeeded; keep the key."`

	Streams  []StreamState `json:"streams,omitempty" doc:"The unchanged states of the other streams of a rejected transaction; only with Prefer: return=all-states. Streams that the caller may not read are omitted."`
	Sent     *Sent         `json:"sent,omitempty" doc:"The command itself. Present only if the outcome is requested by the command's ID."`
	Accepted *Accepted     `json:"accepted,omitempty" doc:"The response to the original command, if it was accepted. The problem then belongs to a command that followed while the caller waited (Cqrs-Await)."`

	// header contains additional headers of the response. See WithHeader.
	header http.Header
	// isAboutKey is true if the idempotency key itself is refused, so that no command with it can have been accepted.
	isAboutKey bool
}

// MalformedKey is like Malformed, for an idempotency key with which no request is ever accepted.
func MalformedKey(field, message string) *Problem {
	problem := Malformed(field, message)
	problem.isAboutKey = true
	return problem
}

// NoteEarlierAttempts completes the problem of a request with an idempotency key. Only the processor knows whether the
// key has been used, so any other refusal says nothing about that. Nor does a 503 of the processor, which may not
// recognize the repetition of a command that another release has accepted.
func (p *Problem) NoteEarlierAttempts() {
	isDecided := p.Outcome != "" && p.Status != http.StatusServiceUnavailable
	if !isDecided && p.Accepted == nil && p.Code != CodeUnknownOutcome && !p.isAboutKey {
		p.EarlierAttempts, p.Detail = httpserver.WithEarlierAttempts(p.Detail)
	}
}

// Error returns the code and the detail, for logs.
func (p *Problem) Error() string { return p.Code + ": " + p.Detail }

// Codes of the problems that cqrsflow itself defines. Aggregates define their own codes for rejections.
const (
	CodeMalformed        = "malformed_request"
	CodeUnknownAggregate = "unknown_aggregate"
	CodeUnknownCommand   = "unknown_command"
	CodeNotFound         = "not_found"
	CodeCommandNotFound  = "command_not_found"
	CodeNotYet           = "not_yet"
	CodeMethod           = "method_not_allowed"
	CodeNotAcceptable    = "not_acceptable"
	CodeRateLimited      = "rate_limited"
	CodeTooLarge         = "request_too_large"
	CodeMediaType        = "unsupported_media_type"
	CodeConflict         = "version_conflict"
	CodeInvalid          = wire.CodeInvalid
	CodeUnauthenticated  = "unauthenticated"
	CodeDenied           = "permission_denied"
	CodeUnavailable      = "unavailable"
	CodeUnknownOutcome   = "outcome_unknown"
	CodeBehind           = "projection_behind"
	CodeQueryTimeout     = "query_timeout"
	CodeQueryTooLarge    = "query_too_large"
	CodeMisconfigured    = "misconfigured"
	CodeUndecodable      = "undecodable_event"
	CodeIncomplete       = "history_incomplete"
	CodeInternal         = "internal"
	CodeRequestTimeout   = "request_timeout"
	CodeTimeout          = "gateway_timeout"
	CodeRejected         = "rejected"
	CodeReused           = "command_id_reused"
	CodeNoTenant         = wire.CodeTenantRequired
	CodeOutsideBoundary  = wire.CodeOutsideBoundary
	CodeOutsideKey       = wire.CodeOutsideKey
	CodeStepOnly         = wire.CodeStepOnly

	// The processor's codes for commands that were not sent over HTTP. In rare cases, CodeEventTooLarge also occurs
	// for a command that was sent over HTTP.
	CodeMalformedCommand = "malformed_command"
	CodeWrongPartition   = "wrong_partition"
	CodePrincipalInvalid = "principal_invalid"
	CodeEventTooLarge    = "event_too_large"
)

// GatewayCodes are the codes that a gateway in front of the API may return for any request.
var GatewayCodes = []string{"cross_origin", CodeRequestTimeout, CodeRateLimited, "bad_gateway", CodeTimeout}

// ProblemKind documents a code; see ProblemKinds.
type ProblemKind struct {
	Code   string
	Status int
	Title  string
	Text   string
}

// ProblemKinds contains all codes except the rejection codes of aggregates, in the order in which /docs lists them.
var ProblemKinds = []ProblemKind{
	{
		CodeMalformed,
		400,
		"Malformed request",
		"A header, a parameter, an ID or the JSON of the request cannot be parsed. If the invalid part is known, " +
			"errors names it.",
	},
	{
		CodeUnauthenticated,
		401,
		"Unauthenticated",
		"The access token is missing, invalid or expired. Log in, or refresh it.",
	},
	{CodeDenied, 403, "Permission denied", "The caller does not have the permission for this operation."},
	{
		CodeNoTenant,
		403,
		"Tenant required",
		"The streams belong to tenants, but the caller has no tenant. A service sets its tenant in the header " +
			"Cqrs-Tenant.",
	},
	{"cross_origin", 403, "Cross-origin request", "A page of another site sent a request that would change something."},
	{CodeNotFound, 404, "Not found", "The ID or the path does not exist."},
	{CodeUnknownAggregate, 404, "Unknown aggregate", "No aggregate type has that name."},
	{CodeUnknownCommand, 404, "Unknown command", "The aggregate type has no public command of that name."},
	{CodeCommandNotFound, 404, "Command not found", "The command is unknown, or its outcome is pending or expired."},
	{CodeNotYet, 404, "Not yet", "The aggregate exists, but not at the requested version or time."},
	{
		CodeMethod,
		405,
		"Method not allowed",
		"The path does not support that method. The header Allow lists the supported methods.",
	},
	{
		CodeNotAcceptable,
		406,
		"Not acceptable",
		"The request accepts server-sent events, but the operation cannot be a live query.",
	},
	{CodeRequestTimeout, 408, "Request timeout", "The body did not arrive in time."},
	{
		CodeRejected,
		409,
		"Rejected",
		"The aggregate's rules do not allow the command in its current state. The code comes from the aggregate, or " +
			"is not_unique, stream_deleted, stream_exists, stream_missing or transaction_too_large. The fields " +
			"version and state show the aggregate when the command was decided.",
	},
	{
		CodeConflict,
		412,
		"Version conflict",
		"The aggregate is not at the expected version. The fields version and state show the current aggregate.",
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
		"The record on the commands topic cannot be read as a command. This occurs only for commands that are " +
			"published directly to Kafka.",
	},
	{
		CodeWrongPartition,
		422,
		"Wrong partition",
		"The command is not on its stream's partition. It was published directly to Kafka, and its producer must " +
			"use the murmur2 partitioner.",
	},
	{
		CodePrincipalInvalid,
		403,
		"Principal invalid",
		"The signature that identifies the principal is not valid: it is for another command, was created with " +
			"another key, or has expired.",
	},
	{CodeEventTooLarge, 422, "Event too large", "An event that the command would cause is larger than the limit."},
	{
		CodeInvalid,
		422,
		"Invalid command",
		"The command breaks rules of its schema. The field errors lists the violations. If the application has " +
			"rejected the command while it prepared it, the code comes from the application.",
	},
	{
		CodeStepOnly,
		422,
		"Step only",
		"The command can only be a step of a transaction. It has no HTTP endpoint, so it was published directly " +
			"to Kafka.",
	},
	{
		CodeOutsideKey,
		422,
		"Outside the partition key",
		"The transaction would use streams with different partition keys. The partition key is the part of an ID " +
			"before the first colon. Nothing was changed.",
	},
	{CodeReused, 422, "Command ID reused", "The idempotency key has already been used for another command."},
	{
		CodeQueryTooLarge,
		422,
		"Query too large",
		"The query exceeds a size limit of the database or the search server. Select less, such as a shorter period.",
	},
	{
		CodeRateLimited,
		429,
		"Too many requests",
		"There were too many requests, or the caller has too many live queries. The header Retry-After contains the " +
			"time to wait, and the header RateLimit contains the number of remaining requests.",
	},
	{CodeInternal, 500, "Internal error", "The server failed. Quote the traceId when you report it."},
	{
		CodeMisconfigured,
		500,
		"Misconfigured",
		"The database or the search server denies the application access, or its certificate is not trusted. A " +
			"retry fails until an operator has corrected that.",
	},
	{
		CodeOutsideBoundary,
		500,
		"Outside the boundary",
		"The transaction uses an aggregate type that is not in its consistency boundary. This is a bug in the " +
			"application. Nothing was changed.",
	},
	{
		CodeUndecodable,
		500,
		"Undecodable event",
		"An event of the stream is damaged, or the application fails on it. For a command, the code is " +
			"stream_undecodable.",
	},
	{CodeIncomplete, 500, "History incomplete", "Events of the stream are missing from the history."},
	{"bad_gateway", 502, "Bad gateway", "A server behind the gateway returned a response that cannot be forwarded."},
	{
		CodeUnavailable,
		503,
		"Unavailable",
		"A required server or index cannot be used at present, or a rolling update is in progress. If the request " +
			"was a command, this attempt has had no effect. Send it again with the same Idempotency-Key.",
	},
	{
		CodeBehind,
		503,
		"Projection behind",
		"The read model did not reach the positions in Cqrs-After in time. Try again.",
	},
	{
		CodeQueryTimeout,
		504,
		"Query timeout",
		"The query has exceeded a time limit. Unless the server was overloaded, it will do so again, so select less.",
	},
	{CodeTimeout, 504, "Gateway timeout", "A server behind the gateway did not respond in time."},
	{
		CodeUnknownOutcome,
		504,
		"Outcome unknown",
		"The command was sent, but there is no outcome yet. Send it again with its commandId as the " +
			"Idempotency-Key, or get its " +
			"outcome by its ID.",
	},
}

// NewProblem returns a Problem for a code in ProblemKinds. Any other code results in an internal error.
func NewProblem(code, detail string, errs ...event.FieldError) *Problem {
	for _, kind := range ProblemKinds {
		if kind.Code == code {
			return &Problem{
				Type:   "/docs#problem-" + code,
				Title:  kind.Title,
				Status: kind.Status,
				Code:   code,
				Detail: detail,
				Errors: errs,
			}
		}
	}

	return NewProblem(CodeInternal, "")
}

// Malformed returns a 400 for an invalid header, parameter or part of the path. The field parameter is its name.
func Malformed(field, message string) *Problem {
	return NewProblem(CodeMalformed, field+": "+message, event.FieldError{Field: field, Message: message})
}

// WithHeader sets a header of the problem's response, and returns the problem.
func (p *Problem) WithHeader(header, value string) *Problem {
	if p.header == nil {
		p.header = http.Header{}
	}

	p.header.Set(header, value)
	return p
}

// ProblemOf converts an error into the Problem that the caller sees. The Problem contains only text that was written
// for callers. Messages from servers, drivers and the operating system appear only in the log.
func ProblemOf(err error) *Problem {
	var problem *Problem
	var badSort *readstore.BadSortError
	var undecodable *readstore.EventError
	var indexErr readstore.IndexError
	var tooLarge *http.MaxBytesError
	var rebuilding *readstore.RebuildingError
	var denied *reads.DeniedError
	var argument *reads.ArgumentError
	var search *reads.SearchError
	var failure *readoptions.Failure
	err = wire.OneCategory(readstore.Explain(err))
	switch {
	case errors.As(err, &problem):
		return problem
	case errors.As(err, &denied):
		return NewProblem(CodeDenied, denied.Detail)
	case errors.As(err, &argument):
		return Malformed(argument.Name, argument.Message)
	case errors.As(err, &search):
		return NewProblem(CodeMalformed, search.Message, event.FieldError{Field: "q", Message: search.Message})
	case errors.Is(err, reads.ErrNoOutcome):
		return NewProblem(CodeCommandNotFound, "The command is unknown, or its outcome is pending or expired.")
	case errors.As(err, &tooLarge):
		return TooLarge(tooLarge.Limit)
	case errors.As(err, &badSort):
		return Malformed("sort", badSort.Error())
	case errors.As(err, &rebuilding):
		detail := "The field " + rebuilding.Field + " cannot be used until the list is rebuilt. Try again later."
		return NewProblem(CodeUnavailable, detail).WithHeader("Retry-After", "5")
	case errors.Is(err, event.ErrNoTenant):
		return NewProblem(CodeNoTenant,
			"Your login has no tenant. A service sets its tenant in the header "+TenantHeader+".")
	case errors.Is(err, readstore.ErrBadCursor):
		return Malformed("cursor", "it does not belong to this query; leave it out to start from the beginning")
	case errors.As(err, &failure) && errors.Is(failure.Category, readoptions.ErrBehind):
		return NewProblem(CodeBehind, failure.Detail).WithHeader("Retry-After", "1")
	case errors.Is(err, readoptions.ErrBehind):
		return NewProblem(CodeBehind, "The read model did not reach the requested positions in time.").
			WithHeader("Retry-After", "1")
	case errors.Is(err, readoptions.ErrNotYet):
		return NewProblem(CodeNotYet, "The aggregate exists, but not at that version or time.")
	case errors.Is(err, event.ErrNotFound):
		return NewProblem(CodeNotFound, "Nothing has that ID.")
	case errors.As(err, &undecodable) && !undecodable.IsTooNew(): // Explain has made a Failure of the others.
		return NewProblem(CodeUndecodable,
			fmt.Sprintf("This version of the server cannot read event %d of the stream, of type %s.",
				undecodable.Version, undecodable.Type))
	case errors.Is(err, event.ErrCorrupt):
		return NewProblem(CodeIncomplete,
			"Events of the stream are missing from the history; an operator must look into it.")
	case errors.As(err, &failure):
		return problemOfFailure(failure)
	case errors.As(err, &indexErr):
		return NewProblem(CodeUnavailable, indexErr.Error()).WithHeader("Retry-After", "1")
	case IsUnavailable(err):
		return NewProblem(CodeUnavailable, readstore.Reason(err)+" Nothing was changed.").WithHeader("Retry-After", "1")
	}

	return NewProblem(CodeInternal, "Something went wrong in the server.")
}

// problemOfFailure returns the problem for a failure of a server. It has Retry-After only if a retry can succeed.
func problemOfFailure(failure *readoptions.Failure) *Problem {
	switch {
	case errors.Is(failure.Category, readoptions.ErrTimeout):
		return NewProblem(CodeQueryTimeout, failure.Detail)
	case errors.Is(failure.Category, event.ErrInvalid):
		return NewProblem(CodeQueryTooLarge, failure.Detail+" Select less.")
	case errors.Is(failure.Category, event.ErrConfig):
		return NewProblem(CodeMisconfigured, failure.Detail+" An operator must correct the configuration.")
	default:
		return NewProblem(CodeUnavailable, failure.Detail).WithHeader("Retry-After", "1")
	}
}

// IsUnavailable reports whether err is caused by an unavailable server, a timeout or a cancellation.
func IsUnavailable(err error) bool {
	return errors.Is(err, event.ErrUnavailable) ||
		errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(err, context.Canceled)
}

// Unreadable returns the 400 for a body that the codec cannot decode. The codec's messages are written for callers.
func Unreadable(err error) *Problem {
	text := strings.TrimPrefix(err.Error(), event.ErrMalformed.Error()+": ")
	problem := NewProblem(CodeMalformed, text)
	// The codec reports an unknown field only in the text of its error.
	if _, rest, ok := strings.Cut(text, `unknown field "`); ok {
		if field, _, ok := strings.Cut(rest, `"`); ok {
			problem.Errors = []event.FieldError{{Field: field, Message: "there is no such field"}}
		}
	}

	return problem
}

// TooLarge returns the 413 for a body that exceeds a limit in bytes.
func TooLarge(limit int64) *Problem {
	return NewProblem(CodeTooLarge, fmt.Sprintf("The body is larger than the limit of %d bytes.", limit))
}

// CausedProblem is a Problem with a cause. The cause is logged, but not sent to the caller.
type CausedProblem struct {
	*Problem
	Cause error
}

// Error returns the texts of the problem and its cause.
func (p *CausedProblem) Error() string { return p.Problem.Error() + ": " + p.Cause.Error() }

// Unwrap returns the problem and its cause.
func (p *CausedProblem) Unwrap() []error { return []error{p.Problem, p.Cause} }
