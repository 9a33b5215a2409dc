// Package policy decides who may do what. Cedar policies in files are checked against a schema that is built from the
// registered aggregates, and are evaluated before a command is decided and before a query is answered. What no policy
// permits is denied.
//
// Decisions depend only on the request and the policies; no server is involved. A Set is the policies at one time. An
// Engine keeps the current Set, and watches its files.
package policy
