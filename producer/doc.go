// Package producer sends commands. A Publisher writes them to their topics and receives the outcomes; a Client does
// that in the types of one aggregate. A program that only sends commands needs no other part of cqrsflow, and links
// none of the command processor (producer/processor), which decides them.
//
// docs/format/records.md describes the records.
package producer
