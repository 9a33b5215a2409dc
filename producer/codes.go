package producer

import "github.com/cqrsflow/cqrsflow/internal/wire"

// The codes of the rejections by the command processor that callers usually handle. The processor and the command
// handlers have further codes.
const (
	// CodeInvalid means that the command violates a rule, such as a validation rule of its schema.
	CodeInvalid = wire.CodeInvalid
	// CodePermissionDenied means that the policies do not permit the command.
	CodePermissionDenied = wire.CodePermissionDenied
	// CodeVersionConflict means that the stream does not have the expected version (see [IfVersion]).
	CodeVersionConflict = wire.CodeVersionConflict
	// CodeNotUnique means that another stream has the same value in a unique field (see [decider.Unique]).
	CodeNotUnique = wire.CodeNotUnique
	// CodeStreamDeleted means that the stream has been deleted (see [decider.Delete]).
	CodeStreamDeleted = wire.CodeStreamDeleted
)
