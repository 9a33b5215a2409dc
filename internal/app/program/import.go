package program

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// addImport adds the entry's import, if it has one.
func (r *resolver) addImport(entry Entry) error {
	spec := entry.Import
	if spec == nil {
		return nil
	}

	if err := consumerinfo.CheckName(spec.Name); err != nil {
		return configErrorf("the import %q: %w", spec.Name, err)
	}
	if len(spec.Columns) == 0 || spec.Key == nil || spec.Commands == nil {
		return configErrorf("the import %s needs Columns, Key and Commands", spec.Name)
	}
	if slices.ContainsFunc(r.catalog.Imports, func(other imports.Spec) bool { return other.Name == spec.Name }) {
		return configErrorf("two imports have the name %s: rename one", spec.Name)
	}

	r.catalog.Imports = append(r.catalog.Imports, *spec)
	return nil
}
