// Package inmemory runs the pure part of an application without servers: its aggregates, transactions, reactors and
// deadlines.
//
// [Streams] contains the states, and decides a command by the rules that it shares with the processor (packages
// aggregates and causation). It checks no permissions, and has no limits of size.
//
// A [Runtime] adds reactors, deadlines and a clock. Its order is one of those that a real system can have:
//
//   - The saga of a command ends before the next command begins. Within a saga, events are handled in the order in
//     which they were appended.
//   - Deciding takes no time. The clock stops at each deadline, which fires before any command at the same time.
//
// Neither type is safe for concurrent use.
package inmemory
