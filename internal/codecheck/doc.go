// Package codecheck has no code, only tests of the repository's source: rules of style for which golangci-lint has no
// linter, and references in comments and documents to files and names that must exist.
package codecheck
