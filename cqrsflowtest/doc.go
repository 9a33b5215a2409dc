// Package cqrsflowtest runs the whole system inside a program's own tests, with Kafka and PostgreSQL embedded. To test
// only decisions, use package decider/decidertest, which needs no server.
//
//	var parts = []cqrsflow.Part{cqrsflow.Aggregate(ticket.Aggregate, cqrsflow.List("closed"))}
//
//	func TestMain(m *testing.M) { cqrsflowtest.Main(m, cqrsflow.Config{Authenticate: login}, parts...) }
//
//	func TestOpen(t *testing.T) {
//		opened, err := cqrsflowtest.Client(t, ticket.Aggregate).Do(t.Context(), "t-1", &ticketv1.Open{Subject: "The printer is on fire"})
//		if err != nil {
//			t.Fatal(err)
//		}
//		got, err := cqrsflowtest.Read(t, ticket.Aggregate).State(cqrsflowtest.As(t, "ada"), "t-1", query.After(opened.Position))
//		…
//	}
//
// All tests of a package share one system. It starts, without data, with the first test that needs it, which takes a
// few seconds. Each test should use its own streams, and expect nothing of other tests' rows: a position covers the
// commands of one partition, so the rows of other streams may be older.
package cqrsflowtest
