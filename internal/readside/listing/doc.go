// Package listing defines how the streams of an aggregate type are listed and searched: by which fields of what the
// outside sees of them (decider.Spec's View), and in which of their texts. What writes the rows
// (consumers/runner/states), what indexes them and what reads them (package query) share it, because all must use the
// same expressions and the same words.
//
// Only declared fields can be queried, and each has an index, so no request can cause a scan of the whole table.
package listing
