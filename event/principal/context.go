package principal

import "context"

type contextKey struct{}

// NewContext returns a copy of ctx that carries p, the principal on whose behalf the work is done.
func NewContext(ctx context.Context, p Principal) context.Context {
	return context.WithValue(ctx, contextKey{}, p)
}

// FromContext returns the principal that ctx carries. If ctx carries none, it returns the anonymous principal.
func FromContext(ctx context.Context) Principal {
	p, _ := Lookup(ctx)
	return p
}

// Lookup returns the principal that ctx carries, and reports whether there is one. Unlike [FromContext], it
// distinguishes a context with the anonymous principal from a context without a principal.
func Lookup(ctx context.Context) (Principal, bool) {
	p, ok := ctx.Value(contextKey{}).(Principal)
	return p, ok
}
