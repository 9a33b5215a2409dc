package event

import (
	"context"
	"errors"
	"fmt"
)

// The categories of errors. Errors wrap one of them, which errors.Is finds. The exceptions are *Rejection,
// query.ErrBehind and query.ErrNotYet.
var (
	// ErrInvalid: the caller's input breaks a rule; the same input will fail again.
	ErrInvalid = errors.New("invalid")
	// ErrMalformed: the caller's input cannot be parsed.
	ErrMalformed = errors.New("malformed")
	// ErrUnknownType: the command or event type is not registered.
	ErrUnknownType = errors.New("unknown type")
	// ErrUndecodable: bytes in the log do not decode as the event, outcome or state that they should be.
	ErrUndecodable = errors.New("undecodable")
	// ErrForeign: a record was not written by cqrsflow; such records are skipped and counted.
	ErrForeign = errors.New("foreign record")
	// ErrNotFound: nothing has this name.
	ErrNotFound = errors.New("not found")
	// ErrUnavailable: a server cannot be reached or is not ready; nothing was accepted, so try again.
	ErrUnavailable = errors.New("unavailable")
	// ErrOutcomeUnknown: the command may or may not have become durable; retry with the same command ID to find out.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrFenced: another owner has taken over; nothing was acknowledged.
	ErrFenced = errors.New("fenced")
	// ErrCorrupt: the log contradicts itself, or what was read from it before; an operator has to investigate.
	ErrCorrupt = errors.New("corrupt")
	// ErrConfig: a setting is missing or out of bounds.
	ErrConfig = errors.New("configuration")
)

// FieldError describes what is wrong with one field of a command. Field is a JSON path such as "lines[0].quantity".
type FieldError struct {
	Field   string `json:"field"`
	Message string `json:"message"`
}

// Rejection is the domain's "no": Decide returns it, and the outcome carries it.
type Rejection struct {
	// Code is stable, snake_case, such as "order_already_shipped".
	Code    string
	Message string
	// Fields are those at fault, if the rejection is about some. Optional.
	Fields []FieldError
}

// Error returns the code and the message.
func (r *Rejection) Error() string { return r.Code + ": " + r.Message }

// Reject returns a *Rejection as an error. The message is formatted as by fmt.Sprintf.
func Reject(code, format string, args ...any) error {
	return &Rejection{Code: code, Message: fmt.Sprintf(format, args...)}
}

// SafeToRetry reports whether the operation that returned err can be repeated unchanged with a chance of success.
// That is not so if its context has ended, or if an operator or the caller has to change something first.
func SafeToRetry(err error) bool {
	switch {
	case err == nil, errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return false
	}

	return errors.Is(err, ErrUnavailable)
}
