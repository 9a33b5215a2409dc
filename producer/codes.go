package producer

// The codes of the rejections by the command processor that callers usually handle. The processor and the command
// handlers have further codes.
const (
	// CodeInvalid means that the command violates a rule, such as a validation rule of its schema.
	CodeInvalid = "invalid_command"
	// CodePermissionDenied means that the policies do not permit the command.
	CodePermissionDenied = "permission_denied"
	// CodeVersionConflict means that the stream does not have the expected version (see [IfVersion]).
	CodeVersionConflict = "version_conflict"
	// CodeNotUnique means that another stream has the same value in a unique field (see [decider.Unique]).
	CodeNotUnique = "not_unique"
	// CodeStreamDeleted means that the stream has been deleted (see [decider.Delete]).
	CodeStreamDeleted = "stream_deleted"
)
