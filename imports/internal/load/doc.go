// Package load sends the commands of a checked file to a running system.
//
// [Run] takes these steps:
//
//  1. It waits for what an interrupted run of the import has left, and then finds the rows that have taken effect in
//     the history (history.go).
//  2. It sends the commands in the order of the file (send.go). After a command that has woken a reactor, it waits for
//     the chain of reactions (chain.go), unless the rows are independent.
//  3. It waits for the remaining reactions, finds their dead letters (deadletters.go), and waits for the read models
//     (readmodels.go).
//
// It stores nothing, so it can be killed and repeated at any time. Permanent IDs keep a command from taking effect
// twice in one stream. The history shows whether a row has taken effect in another stream, or with another command
// (earlier.go).
package load
