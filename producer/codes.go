package producer

// The codes of the processor's own outcomes. Domains have others.
const (
	CodeInvalid           = "invalid_command"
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
	// An operator has named the command in the setting processor.reject.
	CodeRejectedByOperator = "rejected_by_operator"
)
