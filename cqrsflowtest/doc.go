// Package cqrsflowtest runs the whole system inside an application's tests, with Kafka and PostgreSQL embedded
// ([Main]), or on containers or other real servers ([MainOn]). Sagas, deadlines and schedules need no server:
// test them with [InMemory], and single decisions with package decider/decidertest.
//
//	var parts = []cqrsflow.Part{cqrsflow.Aggregate(ticket.Aggregate, cqrsflow.List("closed"))}
//
//	func TestMain(m *testing.M) { cqrsflowtest.Main(m, cqrsflow.Config{Authenticate: login}, parts...) }
//
//	func TestOpen(t *testing.T) {
//		tickets := cqrsflowtest.Client(t, ticket.Aggregate)
//		opened, err := tickets.Do(t.Context(), "t-1", &ticketv1.Open{Subject: "The printer is on fire"})
//		if err != nil {
//			t.Fatal(err)
//		}
//		reader := cqrsflowtest.Read(t, ticket.Aggregate)
//		got, err := reader.State(cqrsflowtest.AsUser(t, "ada"), "t-1", query.After(opened.Position))
//		…
//	}
//
// [Produce] and [AwaitRecords] play the services of other teams, and [Advance] moves the time forward.
// [GoldenVersions] finds forgotten version numbers and incompatible schemas, without a server.
//
// All tests of a package share one system. The first test that needs the system starts it, which takes a few seconds.
// The system is empty at first. Each test should use its own streams, and should not depend on the rows of other tests.
// query.After waits only for the partition of its position, so the rows of other streams may be out of date.
// [AwaitIdle] waits for everything.
package cqrsflowtest
