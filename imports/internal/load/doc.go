// Package load sends the commands of checked files to a running system.
//
// [Run] takes these steps:
//
//  1. It waits for what an interrupted run of the import has left, and finds the rows that have taken effect in the
//     history (history.go). It refuses rows that it might not recognize (identity.go, zeros.go), and pauses the
//     deadlines that the rows can set (pause.go).
//  2. It sends the commands (send.go). Where their order matters (order.go), it waits for the chains of reactions
//     (chain.go), and fires the deadlines that are due on the clock of the files (deadlines.go).
//  3. It waits for the remaining reactions, and resumes the deadlines unless they are overdue.
//  4. It finds the dead letters (deadletters.go), and waits for the read models (readmodels.go).
//
// It stores no progress, so it can be killed and repeated at any time. Permanent IDs keep a command from taking effect
// twice in one stream. The history shows whether a row has taken effect in another stream, or with another command
// (earlier.go). The pauses outlast the process, and the lists show which deadlines have not fired yet.
//
// # How it knows that a chain has ended
//
// It reads the commands and events topics, and follows the records with its own correlation IDs. When the processor and
// the reactors have passed all of them, and no new ones have appeared, the chain has ended. Running the reactors'
// functions to predict their commands would wait forever if the system ran another release, or had dead-lettered an
// event. And a live system is never idle as a whole.
//
// Two imports with the same name wait for each other's chains. Until a torn transaction has been repaired (ADR 94), the
// import can take a chain for ended, or miss that a row has taken effect in another stream.
package load
