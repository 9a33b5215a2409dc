// Package listing describes the rows of lists and of tables: which fields can be filtered and sorted, which columns
// they have, and which texts of a list are searched. The code that writes the rows (consumers/internal/lists and
// tables), the search index and the code that reads the rows (readstore) share this package, because they must all use
// the same SQL expressions and the same search terms.
//
// Only the declared fields of a list can be queried, and each has an index, so no request can cause a scan of a whole
// list. All fields of a table can be queried, because an index for each would slow down the sums that it is made for.
package listing
