// Package listing defines how the streams of an aggregate type are listed and searched: which fields of the view
// (decider.View) can be filtered and sorted, and which text fields are searched. The code that writes the rows
// (consumers/internal/lists), the search index and the code that reads the rows (readstore) share this package, because
// they must all use the same SQL expressions and the same search terms.
//
// Only declared fields can be queried, and each has an index, so no request can cause a scan of the whole table.
package listing
