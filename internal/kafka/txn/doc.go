// Package txn complements the Kafka client for members of a consumer group that write in transactions. It ends
// transactions that hang or that a departed member left open, notices requests that may arrive late, leaves a group
// that is rebalancing, and reports every assignment.
package txn
