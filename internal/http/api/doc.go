// Package api assembles the HTTP API for commands and queries. Its contract is the OpenAPI document that it serves at
// /openapi.json. The page /docs shows the same information to people.
//
// The operations of an aggregate follow from its registration and from the descriptors of its messages. Features add
// other operations through Extensions. routes.go lists all operations, and these packages implement them:
//
//   - apicore: the router, authentication, request parsing and problems.
//   - commandapi: commands and their outcomes.
//   - queryapi: queries and live queries.
//   - pipelineapi: the status and repair of the pipeline (the command processors and the consumers of events).
//   - documents: OpenAPI, AsyncAPI and /docs.
//
// Package queryservice checks all permissions. JSON responses have dedicated types, so the formats of Kafka records
// and of database rows are never exposed.
package api
