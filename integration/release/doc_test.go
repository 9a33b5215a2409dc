//go:build integration || full

// Package release_test compares this checkout with the latest release, whose commit is in commit.txt. It checks the two
// promises of docs/reference/compatibility.md:
//
//   - A program that follows the release's documentation keeps working, unless CHANGELOG.md has an upgrade step
//     (interfaces_test.go and examples_test.go).
//   - Everything that the release has stored opens in the current code (upgrade_test.go). With -tags full, that is
//     also checked for the first release.
//
// It also installs the module as users do (install_test.go).
package release_test
