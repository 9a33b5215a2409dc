// Package deadmembers removes dead processes from consumer groups, so that the other members need not wait for the
// session timeout.
//
// A process's Kafka client ID contains a nonce, which is a unique ID of the process, and the address of its operations
// port. That port returns the nonce. About every second, each process probes the next process in each of its groups. It
// removes a member only with proof that the member is dead. The proof is that the member's address, which returned the
// right nonce earlier, refuses two connections in a row or returns another nonce. A timeout proves nothing. Even a
// wrong proof does no harm, because the removed process's writes are rejected, and the process joins the group again
// (ADR 29).
//
// Only clients with that client ID take part. The groups must reject the writes of removed members. Transactions that
// commit offsets do that, and so do stores that compare checkpoints.
package deadmembers

import (
	"strings"

	"github.com/google/uuid"
)

// Process identifies a process to the other members of its consumer groups.
type Process struct {
	// System is the name of the system that the process belongs to; it may be empty.
	System string
	// Instance is the name of the process. No two processes have the same name at the same time. It may be empty.
	Instance string
	// Ops is the address on which the operations port listens, such as 127.0.0.1:9080 or [::]:9080.
	Ops string
	// Nonce is a UUID of version 7, so a process that starts later has a greater nonce.
	Nonce string
}

// New returns the identification of the current process, with a new nonce. system and instance must not contain
// slashes.
func New(system, instance, ops string) Process {
	return Process{System: system, Instance: instance, Ops: ops, Nonce: uuid.Must(uuid.NewV7()).String()}
}

// clientIDPrefix is the beginning of all client IDs.
const clientIDPrefix = "cqrsflow"

// ClientID returns the client ID for the process's Kafka clients.
func (p Process) ClientID() string {
	return strings.Join([]string{clientIDPrefix, p.System, p.Instance, p.Ops, p.Nonce}, "/")
}

// Parse returns the process that has the client ID. It returns false for clients that are not processes of cqrsflow.
func Parse(clientID string) (Process, bool) {
	parts := strings.Split(clientID, "/")
	if len(parts) != 5 || parts[0] != clientIDPrefix || uuid.Validate(parts[4]) != nil {
		return Process{}, false
	}

	return Process{System: parts[1], Instance: parts[2], Ops: parts[3], Nonce: parts[4]}, true
}
