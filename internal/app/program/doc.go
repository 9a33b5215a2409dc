// Package program turns the parts of an application into a [Program]: its features, and a [Catalog] that validates
// and connects its aggregate types, lists, projections, reactors, subscribers and queries with the built-in ones. It
// also contains the contract between cqrsflow and a feature. Read feature.go first.
//
// A Program is a description, and starts nothing. Package app runs it, and the command line inspects it.
package program
