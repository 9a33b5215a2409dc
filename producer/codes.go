package producer

import "github.com/cqrsflow/cqrsflow/internal/aggregates"

// The codes of the processor's own outcomes. Domains have others.
const (
	CodeInvalid           = aggregates.CodeInvalid
	CodeMalformed         = "malformed_command"
	CodeUnknownCommand    = "unknown_command"
	CodeWrongPartition    = "wrong_partition"
	CodeCommandIDReused   = "command_id_reused"
	CodeVersionConflict   = "version_conflict"
	CodeEventTooLarge     = "event_too_large"
	CodeInternal          = "internal"
	CodeStreamUndecodable = "stream_undecodable"
	CodePermissionDenied  = "permission_denied"
	CodePrincipalInvalid  = "principal_invalid"
	// The signature had expired when the command reached the log. The same command can be sent again.
	CodePrincipalExpired = "principal_expired"
	// Another stream has the value of a unique field, which the outcome names (decider.Unique).
	CodeNotUnique = aggregates.CodeNotUnique
	// A transaction has used an aggregate type that is not in its boundary, or has exceeded a limit
	// (decider.Transaction).
	CodeOutsideBoundary     = aggregates.CodeOutsideBoundary
	CodeTransactionTooLarge = aggregates.CodeTransactionTooLarge
	// The command is only for transactions (decider.Step).
	CodeStepOnly = "step_only"
	// The streams belong to tenants, but the command names none.
	CodeTenantRequired = "tenant_required"
	// A deadline has sent the command, but the stream's current state is not due: the time was moved or cleared.
	CodeNotDue = "not_due"
	// An operator has named the command in the setting processor.reject.
	CodeRejectedByOperator = "rejected_by_operator"
)
