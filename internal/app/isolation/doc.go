// Package isolation detects that a process cannot reach Kafka or PostgreSQL although other processes can. Such a
// process must give up its work, and must not get requests. In a general outage it must do neither, because no other
// process could take over, and whatever does not need the failed server still works.
//
// Every few seconds, a process probes both servers. If both respond, it writes a heartbeat to each. A process that
// cannot reach one server reads the heartbeat in the other. If that heartbeat keeps changing, another process reaches
// both servers, so the fault is local. Processes need not reach each other (ADR 29).
//
// A clock that differs from that of PostgreSQL counts as a failed probe, so a process with a wrong clock stops, too.
package isolation
