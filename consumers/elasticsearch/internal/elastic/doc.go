// Package elastic is shared by what fills the search index in Elasticsearch (consumers/elasticsearch) and what reads it
// (package query): the connection, the mapping, and the documents.
//
// A document mirrors a row of a collection. It has the words of its texts, and the fields by which rows are filtered
// and sorted, but not the row: searches return IDs, and the rows come from PostgreSQL. No scripts, no ingest pipelines
// and no analyzer except "whitespace" are used: texts are indexed as the terms of package words, like everywhere else.
package elastic
