//go:build full

package school_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// Each tenant has so few students, seats and addresses that callers compete for them all the time.
const (
	students, courses, capacity = 8, 5, 4
	addresses                   = 12
	deposit                     = 100
)

type kind int

const (
	register kind = iota
	openWallet
	openCourse
	changeEmail
	enrol
	withdraw
	transfer
)

// op is a command. The field who is a student. The field what is a course, an address or the student who is paid.
type op struct {
	tenant            string
	kind              kind
	who, what, amount int
}

func opening(tenant string) (all []op) {
	for n := range students {
		all = append(all, op{tenant, register, n, n, 0}, op{tenant, openWallet, n, 0, 0})
	}

	for n := range courses {
		all = append(all, op{tenant, openCourse, 0, n, 0})
	}

	return all
}

func anyOp(r *rand.Rand, tenants []string) op {
	k := []kind{changeEmail, enrol, enrol, withdraw, transfer, transfer}[r.IntN(6)]
	return op{
		tenants[r.IntN(len(tenants))],
		k,
		r.IntN(students),
		r.IntN(map[kind]int{changeEmail: addresses, enrol: courses, withdraw: courses, transfer: students + 1}[k]),
		1 + r.IntN(deposit),
	}
}

func (o op) request() (path, body string) {
	path, body, _ = strings.Cut(map[kind]string{
		register:    fmt.Sprintf(`students/s%d/register {"name": "x", "email": "a%d@example.org"}`, o.who, o.what),
		openWallet:  fmt.Sprintf(`wallets/s%d/open {"balance": %d}`, o.who, deposit),
		openCourse:  fmt.Sprintf(`courses/c%d/open {"title": "x", "capacity": %d, "price": 100}`, o.what, capacity),
		changeEmail: fmt.Sprintf(`students/s%d/change-email {"email": "a%d@example.org"}`, o.who, o.what),
		enrol:       fmt.Sprintf(`students/s%d/enrol {"course": "c%d"}`, o.who, o.what),
		withdraw:    fmt.Sprintf(`students/s%d/withdraw {"course": "c%d"}`, o.who, o.what),
		transfer:    fmt.Sprintf(`wallets/s%d/transfer {"to": "s%d", "amount": %d}`, o.who, o.what, o.amount),
	}[o.kind], " ")
	return "/v1/" + path, body
}

// model is an independent implementation of one tenant of the school, without streams. Every rule holds after each
// command.
type model struct {
	address, balance [students]int
	seated           [students][courses]bool
	invoices         map[string]int
}

func newModel() *model { return &model{invoices: map[string]int{}} }

// decide returns the code of the rejection, or the events as "student/s1 CourseJoined".
func (m *model) decide(o op, year string) (code string, events []string) {
	student := fmt.Sprintf("student/s%d ", o.who)
	wallet := fmt.Sprintf("wallet/s%d ", o.who)
	course := fmt.Sprintf("course/c%d ", o.what)
	switch o.kind {
	case register:
		m.address[o.who] = o.what
		return "", []string{student + "StudentRegistered"}
	case openWallet:
		m.balance[o.who] = deposit
		return "", []string{wallet + "WalletOpened"}
	case openCourse:
		return "", []string{course + "CourseOpened"}
	case changeEmail:
		for who, address := range m.address {
			if address == o.what && who == o.who {
				return "", nil
			} else if address == o.what {
				return "not_unique", nil
			}
		}

		m.address[o.who] = o.what
		return "", []string{student + "EmailChanged"}
	case enrol:
		switch {
		case m.seated[o.who][o.what]:
			return "already_enrolled", nil
		case count(courses, func(c int) bool { return m.seated[o.who][c] }) == 3:
			return "too_many_courses", nil
		case count(students, func(s int) bool { return m.seated[s][o.what] }) == capacity:
			return "course_full", nil
		}

		m.seated[o.who][o.what] = true
		m.invoices[year]++
		return "", []string{
			student + "CourseJoined",
			course + "SeatTaken",
			"counter/" + year + " NumberDrawn",
			fmt.Sprintf("invoice/%s-%d InvoiceIssued", year, m.invoices[year]),
		}
	case withdraw:
		if !m.seated[o.who][o.what] {
			return "not_enrolled", nil
		}

		m.seated[o.who][o.what] = false
		return "", []string{student + "CourseLeft", course + "SeatFreed"}
	}

	switch {
	case m.balance[o.who] < o.amount:
		return "insufficient_credit", nil
	case o.what == students:
		return "wallet_unknown", nil
	}

	m.balance[o.who] -= o.amount
	m.balance[o.what] += o.amount
	return "", []string{wallet + "Debited", fmt.Sprintf("wallet/s%d Credited", o.what)}
}

func count(n int, is func(int) bool) (found int) {
	for i := range n {
		if is(i) {
			found++
		}
	}

	return found
}
