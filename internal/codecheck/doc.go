// Package codecheck tests the repository itself: rules of style for which golangci-lint has no linter, references and
// links in comments and documents, the supported API, and what an import compiles and links.
package codecheck
