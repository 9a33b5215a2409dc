package aggregates

import "slices"

// Names returns the names of aggregate types or logs.
func Names(types []*Type) (names []string) {
	for _, t := range types {
		names = append(names, t.Name)
	}

	return names
}

// ByName returns aggregate types or logs by their names.
func ByName(types []*Type) map[string]*Type {
	byName := make(map[string]*Type, len(types))
	for _, t := range types {
		byName[t.Name] = t
	}

	return byName
}

// HasTenants reports whether any of the named aggregate types or boundaries has tenants. No names means all logs.
func HasTenants(logs []*Type, names []string) bool {
	return slices.ContainsFunc(logs, func(log *Type) bool {
		isThisLog := func(name string) bool { return LogOf(logs, name) == log }
		return log.Tenanted && (len(names) == 0 || slices.ContainsFunc(names, isThisLog))
	})
}
