// Package search runs the searches of internal/searchtest on a real Elasticsearch.
package search
