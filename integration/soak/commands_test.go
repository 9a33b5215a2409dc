//go:build integration || full

package soak_test

import (
	"fmt"
	"math/rand/v2"
	"time"

	"google.golang.org/protobuf/proto"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// Each tenant has so few students, seats and addresses that callers compete for them all the time.
const (
	studentsPerTenant = 10
	coursesPerTenant  = 5
	seatsPerCourse    = 5
	sharedAddresses   = 15
	teachersPerTenant = 3
)

// rates are the values that the exchange rate can have.
var rates = []int32{11, 13, 17}

// pound is the only exchange rate. All tenants share it.
var pound = stream{aggregate: "rate", id: "GBP"}

// stream identifies a stream.
type stream struct{ tenant, aggregate, id string }

func (s stream) String() string { return s.tenant + "/" + s.aggregate + "/" + s.id }

func (s stream) path() string { return "/v1/" + s.aggregate + "s/" + s.id }

// sibling returns another stream of the same tenant.
func (s stream) sibling(aggregate, id string) stream { return stream{s.tenant, aggregate, id} }

// namePrefix begins the name of each student.
const namePrefix = "secretname"

// nameOf returns a single word in lower case, so a search index stores it unchanged. No name contains another name.
func nameOf(student stream) string { return namePrefix + student.tenant + student.id + "x" }

// channel is the way in which a command reaches the system.
type channel int

const (
	viaAPI channel = iota
	viaWebhook
	viaBank
)

// command is a command to a stream.
type command struct {
	channel channel
	// sender is the ID of a user in the stream's tenant. It is empty for the operator and for other services.
	sender string
	stream stream
	// verb is the end of the command's path.
	verb string
	body proto.Message
}

// call is a command that a caller has sent, with its response.
type call struct {
	command
	// key is the idempotency key or, for a payment, its ID.
	key string
	// caller is the number of the caller, who sends one command at a time.
	caller int
	// code is the code of a rejection. It is empty if the command was accepted, or if the bank has sent it.
	code         string
	attempts     int
	began, ended time.Time
}

func (c *call) String() string {
	return fmt.Sprintf("%s (%s %v {%v} by %q, %d attempts, response %q)",
		c.key, c.verb, c.stream, c.body, c.sender, c.attempts, c.code)
}

// registration registers a student whose first address contains the name.
func registration(student stream) command {
	body := &schoolv1.RegisterStudent{Name: nameOf(student), Email: nameOf(student) + "@example.org"}
	return command{viaAPI, student.id, student, "register", body}
}

// opening returns the commands that create a tenant's students and courses. The first course is free.
func opening(tenant string) (commands []command) {
	for n := range studentsPerTenant {
		commands = append(commands, registration(stream{tenant, "student", fmt.Sprint("s", n)}))
	}

	for n := range int32(coursesPerTenant) {
		body := &schoolv1.OpenCourse{Title: fmt.Sprint("Course ", n), Capacity: seatsPerCourse, Price: 100 * n}
		course := stream{tenant, "course", fmt.Sprint("c", n)}
		commands = append(commands, command{viaAPI, "admin", course, "open", body})
	}

	return commands
}

// randomCommands returns a caller's next commands. newID is an ID that no stream has.
func randomCommands(r *rand.Rand, tenant, newID string) []command {
	pick := func(prefix string, count int) string { return fmt.Sprint(prefix, r.IntN(count)) }
	user := pick("s", studentsPerTenant)
	student := stream{tenant, "student", user}
	wallet := student.sibling("wallet", user)
	course := student.sibling("course", pick("c", coursesPerTenant))
	teacher := pick("teacher-", teachersPerTenant)
	payment := &schoolv1.ReceivePayment{Amount: 1 + r.Int32N(20)}

	switch percent := r.IntN(100); {
	case percent < 25:
		return []command{{viaAPI, user, student, "enrol", &schoolv1.Enrol{Course: course.id}}}
	case percent < 43:
		return []command{{viaAPI, user, student, "withdraw", &schoolv1.Withdraw{Course: course.id}}}
	case percent < 60:
		// One of the payees does not exist.
		body := &schoolv1.Transfer{To: pick("s", studentsPerTenant+1), Amount: 1 + r.Int32N(600)}
		return []command{{viaAPI, user, wallet, "transfer", body}}
	case percent < 68:
		body := &schoolv1.ChangeEmail{Email: pick("a", sharedAddresses) + "@example.org"}
		return []command{{viaAPI, user, student, "change-email", body}}
	case percent < 76:
		return []command{{viaBank, "", wallet, "bank payment", payment}}
	case percent < 80:
		return []command{{viaWebhook, "", wallet, "card payment", &schoolv1.TopUp{Payment: newID, Amount: 5}}}
	case percent < 84:
		body := &schoolv1.Exchange{Currency: pound.id, Units: 1 + r.Int32N(3)}
		return []command{{viaAPI, "admin", wallet, "exchange", body}}
	case percent < 85:
		return []command{{viaAPI, "", pound, "set", &schoolv1.SetRate{Cents: rates[r.IntN(len(rates))]}}}
	case percent < 88:
		return []command{{viaAPI, "admin", course, "add-teacher", &schoolv1.AddTeacher{Teacher: teacher}}}
	case percent < 92:
		body := &schoolv1.RemoveTeacher{Teacher: pick("teacher-", teachersPerTenant)}
		return []command{{viaAPI, teacher, course, "remove-teacher", body}}
	case percent < 94:
		return []command{{viaAPI, "intruder", wallet, "transfer", &schoolv1.Transfer{To: "s0", Amount: 1}}}
	case percent < 98:
		return []command{{viaAPI, "admin", student.sibling("order", newID), "pay", &orderv1.PayOrder{}}}
	default:
		// The payment arrives before the wallet exists, so it has to wait.
		return []command{
			{viaBank, "", student.sibling("wallet", newID), "bank payment", payment},
			registration(student.sibling("student", newID)),
		}
	}
}
