// Package part defines the type that [github.com/cqrsflow/cqrsflow.Part] is an alias of. It lets the packages
// projection, reactor, subscriber and imports return a part without linking the server. Applications need not import
// it.
package part

import "github.com/cqrsflow/cqrsflow/internal/base/hidden"

// Part is something that an application adds to cqrsflow, such as an aggregate type, a consumer or a feature.
// Applications call it [github.com/cqrsflow/cqrsflow.Part]. The zero value is invalid.
type Part struct{ content } //nolint:unused // package hidden uses its methods

// content is the Spec of a consumer or of an import, or a value of package app.
type content = hidden.Value[any] //nolint:unused // as above
