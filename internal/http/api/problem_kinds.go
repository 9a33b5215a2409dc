package api

import "github.com/cqrsflow/cqrsflow/internal/model/wire"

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
	CodeCrossOrigin      = "cross_origin"
	CodeBadGateway       = "bad_gateway"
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
var GatewayCodes = []string{CodeCrossOrigin, CodeRequestTimeout, CodeRateLimited, CodeBadGateway, CodeTimeout}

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
	{
		CodeCrossOrigin,
		403,
		"Cross-origin request",
		"A page of another site sent a request that would change something.",
	},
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
	{CodeBadGateway, 502, "Bad gateway", "A server behind the gateway returned a response that cannot be forwarded."},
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
