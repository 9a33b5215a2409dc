// Package search runs the searches of internal/testkit/searchtest on a real Elasticsearch.
package search
