// Package api is the HTTP API for commands and queries. Its contract is the OpenAPI document that it serves at
// /openapi.json; /docs shows the same to people.
//
// The command endpoints, list, history and documentation of an aggregate follow from its registration and the
// descriptors of its messages. Features add others through Extensions. JSON answers have types of their own, most of
// them in dto.go; wire messages and rows are never exposed.
//
// Handlers return errors, and problemOf alone decides what callers learn of them. The bodies of commands are parsed
// here, so that unreadable ones are refused immediately. Validating them is left to the processor, which has to do it
// anyway for commands that were published directly to the topic.
package api
