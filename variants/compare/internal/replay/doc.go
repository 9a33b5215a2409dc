// Package replay tests a new variant of an aggregate's handlers before the variant serves live traffic. It replays the
// commands in Kafka through two variants, the control and the candidate. It reports where their decisions differ, how
// the differences change the metrics, and which variant is faster. It never writes to Kafka. In this package, a "live"
// decision or state is the original one, which the command processor produced.
//
// One goroutine replays each partition, in four steps. First, a join matches commands with their outcomes and events by
// the offsets of the commands. Second, the events are folded into states, of which only a limited number stays in
// memory. Third, batches of commands go to one evaluator for each variant. The evaluators take turns. Each has its own
// goroutine, which is abandoned if a decision never returns, and then owns its batch. Fourth, the results are added to
// the tally of the partition. At the end, the tallies of all partitions are merged into the Report.
//
// Each command is decided on the state that was live. The recorded events are folded whatever the variants decide, so a
// whole batch can be decided together, and the control must repeat what was recorded. With --diverge, a stream's next
// command waits for the batch that has its previous one.
//
// A variant replaces only command handlers. Events and event handlers belong to the aggregate, so each variant can
// continue the streams of any other.
//
// Outcomes record the default variants, because the program that compares can have other defaults than the releases
// that have decided. Inferring the variant from the decisions would excuse a handler that reads a clock and happens to
// agree with another variant.
//
// A rejected transaction does not record the variants of its steps. So the control need not repeat the live decision of
// a transaction whose other streams have been assigned.
//
// With Config.Whole, the same joins are merged into one timeline (timeline.go). One goroutine replays its commands from
// outside in two runtimes, which send the commands of reactors and deadlines themselves (whole.go, clock.go). The
// runtimes advance in lockstep, one saga at a time, so that each difference can be traced to its first decision
// (step.go, causes.go). Their states are stored beside those of the log (worlds.go).
package replay
