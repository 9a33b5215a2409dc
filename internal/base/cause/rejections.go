package cause

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// Rejection is the stored rejection of a command. It has no message and no state, which can contain personal data.
type Rejection struct {
	// Command identifies the command by its stream and its ID.
	Command string
	Kind    event.Kind
	Code    string
	// IsFinal is true if a handler has continued after the rejection.
	IsFinal bool
}

// RejectionStore stores the rejections of one event's commands. A change is durable when its method returns.
type RejectionStore interface {
	// Find returns nil if no rejection of the command is stored.
	Find(ctx context.Context, command string) (*Rejection, error)
	// Save adds a rejection, or makes the stored one final.
	Save(ctx context.Context, rejection Rejection) error
	// Delete deletes the rejection of a command, unless it is final.
	Delete(ctx context.Context, command string) error
}

// Rejections ensures that a command is not accepted after a handler has acted on its rejection, for example with a
// refund (docs/adr/0079). It belongs to one call, and is safe for concurrent use.
//
//  1. A rejection is stored before the handler gets it. While it is stored, the command is not sent again.
//  2. It becomes final before the handler sends another command, and when the handler returns another result.
//  3. It is deleted if it is not final, and the handler returns it or repeats the command.
type Rejections struct {
	Store RejectionStore

	// mu is held across calls of the store, so that no command is sent before step 2 is complete.
	mu sync.Mutex
	// given contains the rejections that the handler has got in this call, by Rejection.Command.
	given map[string]*givenRejection
	// storeErr is the first error of the store. The handler might take it for a rejection, so it ends the call.
	storeErr error
}

type givenRejection struct {
	Rejection
	// err is the error that the handler has got.
	err *event.Rejection
	// isEarlier is true if an earlier call has stored the rejection.
	isEarlier bool
}

func commandName(command *wire.Command) string { return command.Address().String() + " " + command.ID }

// BeforeSend must be called before a command is sent. If it returns an error, the command must not be sent. If the
// error is a stored *event.Rejection, its kind and code are also set in outcome.
func (r *Rejections) BeforeSend(ctx context.Context, command *wire.Command, outcome *event.Outcome) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.storeErr != nil {
		return r.storeErr
	}

	given, err := r.standingRejection(ctx, commandName(command))
	if err != nil || given == nil {
		return r.fail(err)
	}

	if err := ctx.Err(); err != nil { // The handler may repeat the command in a loop.
		return err
	}

	outcome.Kind = given.Kind
	outcome.Code = given.Code
	return given.err
}

// standingRejection returns the rejection that answers a command, or nil if the command must be sent.
func (r *Rejections) standingRejection(ctx context.Context, name string) (*givenRejection, error) {
	for _, other := range r.given {
		if other.Command == name {
			continue
		}

		if err := r.makeFinal(ctx, other); err != nil {
			return nil, err
		}
	}

	if given := r.given[name]; given != nil {
		// An earlier call may have acted on its rejection after any number of repetitions.
		if given.IsFinal || given.isEarlier {
			return given, nil
		}

		delete(r.given, name)
		return nil, r.Store.Delete(ctx, name)
	}

	stored, err := r.Store.Find(ctx, name)
	if err != nil || stored == nil {
		return nil, err
	}

	const message = "the command was rejected in an earlier call for this event, and has not been sent again"
	given := &givenRejection{
		Rejection: *stored,
		err:       &event.Rejection{Code: stored.Code, Message: message},
		isEarlier: true,
	}
	r.add(given)
	return given, nil
}

// Record stores the rejection of a command that has been sent. If it returns an error, which wraps
// event.ErrUnavailable, the handler must not get the rejection.
func (r *Rejections) Record(
	ctx context.Context, command *wire.Command, kind event.Kind, rejection *event.Rejection,
) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	stored := Rejection{Command: commandName(command), Kind: kind, Code: rejection.Code}
	if err := r.Store.Save(ctx, stored); err != nil {
		return r.fail(err)
	}

	r.add(&givenRejection{Rejection: stored, err: rejection})
	return nil
}

// End must be called with the result of the handlers, and returns the result of the call. isStuck is true if the
// handlers wait only for commands whose rejections are final.
func (r *Rejections) End(ctx context.Context, result error) (isStuck bool, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	var final *givenRejection
	var returnsFinal, returnsOpen bool
	for _, given := range r.given {
		var err error
		switch {
		case !errors.Is(result, given.err):
			err = r.makeFinal(ctx, given)
		case given.IsFinal:
			returnsFinal = true
		default:
			returnsOpen = true
			err = r.Store.Delete(ctx, given.Command)
		}

		_ = r.fail(err) // returned below
		if given.IsFinal && (final == nil || given.Command < final.Command) {
			final = given
		}
	}

	if r.storeErr != nil && !errors.Is(result, r.storeErr) {
		return false, errors.Join(result, r.storeErr)
	}

	if result != nil && final != nil {
		result = fmt.Errorf("%w; the handler has continued after the rejection %s of the command %s, so a retry does "+
			"not send that command again", result, final.Code, final.Command)
	}

	return returnsFinal && !returnsOpen, result
}

func (r *Rejections) add(given *givenRejection) {
	if r.given == nil {
		r.given = map[string]*givenRejection{}
	}

	r.given[given.Command] = given
}

func (r *Rejections) makeFinal(ctx context.Context, given *givenRejection) error {
	if given.IsFinal {
		return nil
	}

	final := given.Rejection
	final.IsFinal = true
	if err := r.Store.Save(ctx, final); err != nil {
		return err
	}

	given.IsFinal = true
	return nil
}

// fail records an error of the store, and returns the error for the handler. It returns nil for nil.
func (r *Rejections) fail(err error) error {
	if err == nil {
		return nil
	}

	if r.storeErr == nil {
		r.storeErr = fmt.Errorf("%w: %w", event.ErrUnavailable, err)
	}

	return r.storeErr
}
