// Package replay tests a new version of an aggregate's Decide before it serves anyone. It replays the commands in
// Kafka through two variants, and reports where their decisions differ, how that changes the metrics, and which
// variant is faster. It only reads.
//
// Each partition is replayed by one goroutine. It joins commands, outcomes and events by the offsets of the commands
// (join), and folds the events into states, of which only a limited number is in memory (states). Batches of
// decisions go to the two versions (subject). Each has a goroutine of its own, which is abandoned if a decision never
// returns. The results are added up in a tally per partition, and the tallies are merged into the Report.
package replay
