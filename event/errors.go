package event

import (
	"errors"
	"fmt"
)

// The error categories. Every error of cqrsflow wraps one category, which you can test with errors.Is. The exceptions
// are [*Rejection], query.ErrBehind, query.ErrTimeout and query.ErrNotYet.
var (
	// ErrInvalid means that the caller's input violates a rule. The same input will fail again.
	ErrInvalid = errors.New("invalid")
	// ErrMalformed means that the caller's input cannot be parsed.
	ErrMalformed = errors.New("malformed")
	// ErrUnknownType means that a command or event type is not registered.
	ErrUnknownType = errors.New("unknown type")
	// ErrUndecodable means that an event, an outcome or a state in the log cannot be decoded.
	ErrUndecodable = errors.New("undecodable")
	// ErrNotFound means that the requested item does not exist.
	ErrNotFound = errors.New("not found")
	// ErrUnavailable means that a server is unreachable or not ready. Nothing was accepted, so it is safe to retry.
	ErrUnavailable = errors.New("unavailable")
	// ErrOutcomeUnknown means that a command may or may not have been stored. Retry with the same command ID to get its
	// outcome.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrCorrupt means that the log is inconsistent, or differs from data that was read from it earlier. An operator
	// must investigate.
	ErrCorrupt = errors.New("corrupt")
	// ErrInternal means that a command could not be decided because of a bug, such as a panic of its handler. No
	// business rule has forbidden it. This attempt has had no effect, and the server's log has the cause.
	ErrInternal = errors.New("internal error")
	// ErrConfig means that a setting or an option is missing or invalid.
	ErrConfig = errors.New("configuration")
)

// FieldError describes what is wrong with one field of a command. Field is a JSON path such as "lines[0].quantity".
type FieldError struct {
	Field   string `json:"field"`
	Message string `json:"message"`
}

// Rejection is the error of a refused command. A command handler creates it with [Reject] if a business rule forbids
// the command. Clients return it for the other refusals, too: a version conflict, and a denied or invalid command. If
// the handler has failed, they return [ErrInternal] instead.
type Rejection struct {
	// Code is a stable identifier in snake_case for programs, such as "order_already_shipped".
	Code string
	// Message explains the rejection to people.
	Message string
	// Fields lists the fields of the command that caused the rejection. Optional.
	Fields []FieldError
}

// Error returns the code and the message.
func (r *Rejection) Error() string { return r.Code + ": " + r.Message }

// Reject returns a *Rejection as an error. The message is formatted as by fmt.Sprintf.
func Reject(code, format string, args ...any) error {
	return &Rejection{Code: code, Message: fmt.Sprintf(format, args...)}
}
