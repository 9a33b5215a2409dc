// Package apiserver assembles the HTTP API for commands and queries. Its contract is the OpenAPI document that it
// serves at /openapi.json. The page /docs shows the same information to people.
//
// The operations of an aggregate follow from its registration and from the descriptors of its messages. Each stage and
// each feature lists its own endpoints, and routes.go puts them in order:
//
//   - producer/internal/httpapi: commands and their outcomes.
//   - query/internal/httpapi: queries and live queries.
//   - internal/http/operatorapi: the API for operators, which the operations port also serves.
//
// Package api has the router, authentication, request parsing, problems and the types of responses. Package
// documents builds OpenAPI, AsyncAPI and /docs.
//
// JSON responses have dedicated types, so the formats of Kafka records and of database rows are never exposed.
package apiserver
