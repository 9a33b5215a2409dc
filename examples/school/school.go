// Package school is a course-booking service for many organisations. It shows rules over several streams without a
// saga: a course has a capacity, a student takes at most three courses and has a unique e-mail address, invoices have
// numbers without gaps, and transfers between wallets lose nothing. docs/tutorial/samples.md#the-sample-school shows
// it, and cmd/school runs it.
package school

import (
	"embed"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
)

// boundary is the consistency boundary of all aggregates here, except [Rates].
var boundary = decider.Boundary("school")

// Policies let students manage their own enrolments and wallets.
//
//go:embed school.cedar
var Policies string

//go:embed v1/*.proto
var protos embed.FS

// Parts returns the parts of the school. Each organisation is a tenant.
func Parts() []cqrsflow.Part {
	return []cqrsflow.Part{
		cqrsflow.Tenants(),
		personaldata.Part(), // the names and e-mail addresses of students can be erased
		cqrsflow.Aggregate(Students, cqrsflow.List("email", "courses"), cqrsflow.Search("name", "email")),
		cqrsflow.Aggregate(Courses, cqrsflow.List("price"), cqrsflow.Search("title")),
		cqrsflow.Aggregate(Invoices, cqrsflow.List("student", "course")),
		cqrsflow.Aggregate(Counters),
		cqrsflow.Aggregate(Wallets, cqrsflow.List("balance")),
		cqrsflow.Aggregate(Rates), cqrsflow.Prepare(lookUpRate),
		projection.Part(Roster), cqrsflow.Query(RosterOfCourse),
		inbound.Part(Payments), outbound.Part(Enrolments),
		cqrsflow.Policies(Policies), cqrsflow.ProtoFiles(protos),
	}
}
