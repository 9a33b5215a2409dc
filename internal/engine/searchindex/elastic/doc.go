// Package elastic contains the Elasticsearch connection, the mapping and the documents. The code that fills the search
// index and the code that searches it share this package.
//
// A document mirrors a row of a list. It contains the terms of the row's texts and the fields for filtering and
// sorting, but not the row itself: searches return IDs, and the rows come from PostgreSQL. The index uses no scripts,
// no ingest pipelines and no analyzer except "whitespace", because package fulltext computes the terms.
package elastic
