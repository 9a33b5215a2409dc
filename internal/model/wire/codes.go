package wire

// The codes of the refusals that the command processor produces. Command handlers define further codes.
const (
	// CodeInvalid means that the command violates a rule, such as a validation rule of its schema.
	CodeInvalid = "invalid_command"
	// CodeInvalidDataSubject means that the command would leave personal data where the erasure of its subject would
	// miss it: the subject's ID is empty or invalid, or the data would move to another subject. The message names the
	// field.
	CodeInvalidDataSubject = "invalid_data_subject"
	// CodeMalformed means that the command's record or body cannot be parsed.
	CodeMalformed = "malformed_command"
	// CodeUnknownCommand means that the aggregate has no handler for the command's type.
	CodeUnknownCommand = "unknown_command"
	// CodeUnknownField means that the command has a protobuf field that its schema neither declares nor reserves.
	CodeUnknownField = "unknown_field"
	// CodeWrongPartition means that the command was published to a partition that does not contain its stream.
	CodeWrongPartition = "wrong_partition"
	// CodeCommandIDReused means that a different command with the same ID has already been accepted.
	CodeCommandIDReused = "command_id_reused"
	// CodeVersionConflict means that the stream does not have the expected version (see producer.IfVersion).
	CodeVersionConflict = "version_conflict"
	// CodeEventTooLarge means that the command's events exceed the processor's limits on size or count.
	CodeEventTooLarge = "event_too_large"
	// CodeInternal means that the command could not be decided, usually because a handler failed or panicked.
	CodeInternal = "internal"
	// CodeStreamTooNew means that the command needs a stream with an event type, a field or an enum value that the
	// processor's release does not know. That is the command's own stream, another stream of its transaction, or a
	// stream that may have a unique value that the command needs.
	CodeStreamTooNew = "stream_too_new"
	// CodeStreamUndecodable is like CodeStreamTooNew for a stream that is damaged, or on which an upcaster or an event
	// handler fails.
	CodeStreamUndecodable = "stream_undecodable"
	// CodeStreamDeleted means that the stream has been deleted (see decider.Delete).
	CodeStreamDeleted = "stream_deleted"
	// CodePermissionDenied means that the authorization policies do not allow the command.
	CodePermissionDenied = "permission_denied"
	// CodeLegalHold means that the command's handler would erase personal data whose erasure a policy forbids.
	CodeLegalHold = "legal_hold"
	// CodePoliciesDiffer replaces CodePermissionDenied if the sending process has other policies than the processor
	// (see Command.Policies).
	CodePoliciesDiffer = "policies_differ"
	// CodePrincipalInvalid means that the command's signature could not be verified.
	CodePrincipalInvalid = "principal_invalid"
	// CodePrincipalExpired means that the signature had expired when the command reached the log. The same command can
	// be sent again.
	CodePrincipalExpired = "principal_expired"
	// CodeNotUnique means that another stream has the same value in a unique field (see decider.Unique). The outcome
	// names the field.
	CodeNotUnique = "not_unique"
	// CodeOutsideBoundary means that a transaction used an aggregate type that is not in its boundary.
	CodeOutsideBoundary = "outside_boundary"
	// CodeOutsideKey means that a transaction used a stream with another partition key than its target (see
	// decider.KeyedBoundary).
	CodeOutsideKey = "outside_partition_key"
	// CodeStreamMissing and CodeStreamExists reject a step of decider.Records, whose stream must exist or must be new.
	CodeStreamMissing = "stream_missing"
	CodeStreamExists  = "stream_exists"
	// CodeTransactionTooLarge means that a transaction exceeded a limit (see decider.Transaction).
	CodeTransactionTooLarge = "transaction_too_large"
	// CodeStepOnly means that only transactions may use the command (see decider.Step).
	CodeStepOnly = "step_only"
	// CodeNotPrepared means that the command has prepared fields, but no signature shows that cqrsflow.Prepare has
	// filled them in.
	CodeNotPrepared = "not_prepared"
	// CodeTenantRequired means that the aggregate's streams belong to tenants, but the command has no tenant.
	CodeTenantRequired = "tenant_required"
	// CodeNotDue means that the command was scheduled (see cqrsflow.Deadline), but its deadline has since been moved or
	// cleared.
	CodeNotDue = "not_due"
	// CodeDeadlineUnchanged means that the events of a scheduled command would leave its deadline as it is, so that the
	// command would be sent, and take effect, again and again.
	CodeDeadlineUnchanged = "deadline_unchanged"
	// CodeRejectedByOperator means that an operator has listed the command in the setting processor.reject.
	CodeRejectedByOperator = "rejected_by_operator"
)
