package processor

import "time"

// A transaction costs the brokers and the read models about as much for one command as for a hundred. So a busy worker
// lingers between two transactions, as a Kafka producer does with linger.ms, and its batches grow with the load. A
// worker with few commands never lingers, and neither does a worker with a backlog.

const (
	// A worker is busy if its last transaction had at least busyBatch commands, and fewer than largeBatch.
	busyBatch  = 3
	largeBatch = 500
	// A busy worker lingers for lingerPerCommand for each command of its last transaction, up to maxLinger.
	lingerPerCommand = 2 * time.Millisecond
	maxLinger        = 30 * time.Millisecond
)

// lingerAfter returns how long a worker waits for more commands after it has committed the given number of commands.
// batchLimit is the maximum number of commands in that transaction.
func lingerAfter(commands, batchLimit int) time.Duration {
	if commands < busyBatch || commands >= min(largeBatch, batchLimit) {
		return 0
	}

	return min(time.Duration(commands)*lingerPerCommand, maxLinger)
}
