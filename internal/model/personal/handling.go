package personal

import "context"

// Handling describes the subscriber whose handler is running. What such a handler reads about the past has effects, so
// it must not be emptied silently by a later erasure.
type Handling struct {
	Subscriber string
	// AcceptErased is subscriber.Spec.AcceptErased.
	AcceptErased bool
}

type handlingKey struct{}

// WithHandling returns the context for a subscriber's handler.
func WithHandling(ctx context.Context, handling Handling) context.Context {
	return context.WithValue(ctx, handlingKey{}, handling)
}

// HandlingOf returns the argument of WithHandling. ok is false outside a subscriber's handler.
func HandlingOf(ctx context.Context) (handling Handling, ok bool) {
	handling, ok = ctx.Value(handlingKey{}).(Handling)
	return handling, ok
}

// PurposeOf returns the purpose for reading past events and states with a context.
func PurposeOf(ctx context.Context) Purpose {
	if _, isHandler := HandlingOf(ctx); isHandler {
		return ForEffects
	}

	return ForState
}
