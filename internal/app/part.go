package app

import "github.com/cqrsflow/cqrsflow/internal/app/program"

// Part is the content of a cqrsflow.Part: a piece of the application's domain, a feature, or both.
//
// Part must have no exported fields or methods, because cqrsflow.Part embeds it and would expose them.
type Part struct {
	domain  *program.Part
	feature *Feature
	// item is set in addition to feature, if an application can add the feature several times.
	item any
}

// AnyPart is a Part or a cqrsflow.Part.
//
// The interface is needed because this package cannot import the root package. cqrsflow.Part embeds Part, and therefore
// has the unexported methods get and set. Only this package can call these methods, so applications cannot look inside
// a cqrsflow.Part.
type AnyPart interface{ get() Part }

func (p Part) get() Part { return p }

func (p *Part) set(content Part) { *p = content }

// partPointer is a pointer to a Part or to a cqrsflow.Part.
type partPointer[P any] interface {
	*P
	set(Part)
}

// PartOf returns a piece of the application's domain as a Part.
func PartOf(p program.Part) Part { return Part{domain: &p} }

// FeaturePart returns a feature as a part. Call it as FeaturePart[cqrsflow.Part](feature).
func FeaturePart[P any, Pointer partPointer[P]](f Feature) P {
	f.Settings.Name = f.Name

	var part P
	Pointer(&part).set(Part{feature: &f})
	return part
}

// ItemPart returns a part for a feature that an application can add several times, such as one part for each schedule.
// The program contains the feature once, and [Items] returns the items of all its parts. item must not be nil.
func ItemPart[P any, Pointer partPointer[P]](f Feature, item any) P {
	f.Settings.Name = f.Name

	var part P
	Pointer(&part).set(Part{feature: &f, item: item})
	return part
}

// WithDomain adds a piece of the application's domain to a feature's part.
func WithDomain[P AnyPart, Pointer partPointer[P]](part P, domain program.Part) P {
	content := part.get()
	content.domain = &domain
	Pointer(&part).set(content)
	return part
}

// Items returns the program's items of type T, in the order of their parts. See [ItemPart].
func Items[T any](p *Program) []T {
	var items []T
	for _, item := range p.items {
		if typed, ok := item.(T); ok {
			items = append(items, typed)
		}
	}

	return items
}

// FeatureOf returns the name of the part's feature, or "" if the part is not a feature.
func FeatureOf(p AnyPart) string {
	feature := p.get().feature
	if feature == nil {
		return ""
	}

	return feature.Name
}
