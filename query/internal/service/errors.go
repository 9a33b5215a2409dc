package service

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/internal/reads"
)

// invalidArgument returns a *reads.ArgumentError with a formatted message.
func invalidArgument(name, format string, args ...any) error {
	return &reads.ArgumentError{Name: name, Message: fmt.Sprintf(format, args...)}
}

// Names of arguments that the HTTP API receives in headers. A reads.ArgumentError for such an argument contains the
// name of the header.
const (
	argumentAfter  = "Cqrs-After"
	argumentTenant = "Cqrs-Tenant"
)
