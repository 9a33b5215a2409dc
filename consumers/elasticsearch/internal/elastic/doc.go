// Package elastic contains the connection to Elasticsearch, and the formats of indexes and documents. The code that
// fills an index and the code that searches it share this package.
//
// A document of a list's built-in index contains the terms of a row's texts and the fields for filtering and sorting,
// but not the row itself: searches return IDs, and the rows come from PostgreSQL. That index uses no scripts, no ingest
// pipelines and no analyzer except "whitespace", because package fulltext computes the terms.
//
// The application defines the layout and the documents of a custom index. This package adds only the field "cqrsflow".
package elastic
