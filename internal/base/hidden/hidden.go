// Package hidden lets a public struct contain a value that all packages of cqrsflow can use, but applications cannot.
// An unexported field would be visible only to the struct's own package.
package hidden

// Value contains a hidden value. Embed it under an unexported alias, so that the struct exposes neither a field nor a
// method:
//
//	type App struct{ handle }
//	type handle = hidden.Value[*app.App]
type Value[T any] struct{ value T }

// Holder is a struct that embeds a Value.
type Holder[T any] interface{ get() T }

func (v Value[T]) get() T       { return v.value }
func (v *Value[T]) set(value T) { v.value = value }

// Of returns a Value that contains value.
func Of[T any](value T) Value[T] { return Value[T]{value} }

// Get returns the value in a struct, or the zero value if none was set.
func Get[T any](holder Holder[T]) T { return holder.get() }

// Set replaces the value in the struct that holder points to.
func Set[T any](holder interface{ set(T) }, value T) { holder.set(value) }
