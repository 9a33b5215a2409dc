// Package event defines the types that every part of cqrsflow shares: streams, versions, positions, commands, events,
// outcomes and the categories of errors. It imports only the standard library.
//
// docs/glossary.md defines the terms.
package event
