// Package policy authorizes commands and queries. Cedar policy files are validated against a schema that is built from
// the registered aggregates. The policies are evaluated before a command is decided and before a query runs. A request
// is denied unless a policy permits it.
//
// Policies see the fields of a command as context.command. fields.go declares them, fielduses.go finds those that a
// policy names, and selection.go reads them from a body.
//
// Decisions depend only on the request and the policies. No server is involved. A Set contains policies, and is
// immutable. An Engine holds the current Set and reloads it when the files change.
package policy
