package codecheck

import "regexp"

// unsupported matches the examples, and the packages that are importable only for the assembly and for tests. The
// folder topology is importable only because the layout of the repository is fixed.
var unsupported = regexp.MustCompile(`/internal(/|$)|/examples/|/(server|enginetest|topology)$`)

// IsSupported reports whether applications may import a package of this module. See docs/reference/compatibility.md.
func IsSupported(importPath string) bool { return !unsupported.MatchString(importPath) }
