//go:build integration || full

package soak_test

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// denied stands for the code of any command that a policy denies.
const denied = "denied"

// model is a second implementation of the program's rules. It shares only the generated message types with the program.
// It changes its states directly when it decides a command, and never reads an event.
type model struct {
	states map[stream]proto.Message
}

// change is an event that the model expects. Personal fields are empty, because the log has them only in encrypted
// form.
type change struct {
	stream stream
	body   proto.Message
}

// circumstances are the inputs of a decision that its sender does not choose.
type circumstances struct {
	now  time.Time
	rate int32
}

// stateOf returns the state of a stream, or nil if the stream does not exist.
func stateOf[S proto.Message](m *model, s stream) S {
	state, _ := m.states[s].(S)
	return state
}

// decide returns the code of a rejection, or else applies the command and returns its events.
func (m *model) decide(c command, at circumstances) (code string, changes []change) {
	if !m.permits(c) {
		return denied, nil
	}

	switch c.stream.aggregate {
	case "student":
		return m.decideForStudent(c, at)
	case "course":
		return m.decideForCourse(c)
	case "wallet":
		return m.decideForWallet(c, at)
	}

	switch body := c.body.(type) {
	case *schoolv1.SetRate:
		m.states[c.stream] = &schoolv1.Rate{Cents: body.Cents}
		return accept(c, &schoolv1.RateSet{Cents: body.Cents})
	case *orderv1.PayOrder:
		m.states[c.stream] = &orderv1.OrderState{PaidAt: timestamppb.New(at.now)}
		return accept(c, &orderv1.OrderPaid{PaidAt: timestamppb.New(at.now)})
	case *orderv1.ShipOrder:
		m.states[c.stream] = &orderv1.OrderState{}
		return accept(c, &orderv1.OrderShipped{})
	}

	panic(fmt.Sprintf("the model lacks %T", c.body))
}

// accept returns one event in the command's own stream.
func accept(c command, event proto.Message) (string, []change) {
	return "", []change{{c.stream, event}}
}

// permits implements the policies for the commands that the test sends.
func (m *model) permits(c command) bool {
	switch {
	case c.sender == "" || c.sender == "admin":
		return true
	case c.stream.aggregate == "course":
		return slices.Contains(stateOf[*schoolv1.Course](m, c.stream).GetTeachers(), c.sender)
	default:
		return c.sender == c.stream.id
	}
}

func (m *model) decideForStudent(c command, at circumstances) (string, []change) {
	student := stateOf[*schoolv1.Student](m, c.stream)
	switch body := c.body.(type) {
	case *schoolv1.RegisterStudent:
		if student != nil {
			return "student_exists", nil
		}

		m.states[c.stream] = &schoolv1.Student{Name: body.Name, Email: body.Email}
		return accept(c, &schoolv1.StudentRegistered{})
	case *schoolv1.ChangeEmail:
		if student.Email == body.Email {
			return "", nil
		}
		if m.hasAddress(c.stream.tenant, body.Email) {
			return "not_unique", nil
		}

		student.Email = body.Email
		return accept(c, &schoolv1.EmailChanged{})
	case *schoolv1.Enrol:
		return m.enrol(c.stream, body.Course, at.now)
	case *schoolv1.Withdraw:
		return m.withdraw(c.stream, body.Course)
	case *cqrsflowv1.Forget:
		student.Name = ""
		student.Email = ""
		return accept(c, &cqrsflowv1.Forgotten{Subject: c.stream.id, SubjectIsStream: true})
	}

	panic(fmt.Sprintf("the model lacks %T", c.body))
}

func (m *model) hasAddress(tenant, email string) bool {
	for s, state := range m.states {
		if student, ok := state.(*schoolv1.Student); ok && s.tenant == tenant && student.Email == email {
			return true
		}
	}

	return false
}

func (m *model) enrol(s stream, courseID string, now time.Time) (string, []change) {
	const maxCourses = 3
	student := stateOf[*schoolv1.Student](m, s)
	course := stateOf[*schoolv1.Course](m, s.sibling("course", courseID))
	switch {
	case slices.Contains(student.Courses, courseID):
		return "already_enrolled", nil
	case len(student.Courses) == maxCourses:
		return "too_many_courses", nil
	case course.Taken == course.Capacity:
		return "course_full", nil
	}

	student.Courses = append(student.Courses, courseID)
	course.Taken++
	changes := []change{
		{s, &schoolv1.CourseJoined{Course: courseID}},
		{s.sibling("course", courseID), &schoolv1.SeatTaken{}},
	}
	if course.Price == 0 {
		return "", changes
	}

	counter := s.sibling("counter", fmt.Sprint(now.Year()))
	number := stateOf[*schoolv1.Counter](m, counter).GetLast() + 1
	m.states[counter] = &schoolv1.Counter{Last: number}

	invoice := &schoolv1.Invoice{Student: s.id, Course: courseID, Amount: course.Price}
	invoiceStream := s.sibling("invoice", fmt.Sprintf("%d-%d", now.Year(), number))
	m.states[invoiceStream] = invoice
	return "", append(changes,
		change{counter, &schoolv1.NumberDrawn{Number: number}},
		change{invoiceStream, &schoolv1.InvoiceIssued{Invoice: invoice}})
}

func (m *model) withdraw(s stream, courseID string) (string, []change) {
	student := stateOf[*schoolv1.Student](m, s)
	i := slices.Index(student.Courses, courseID)
	if i < 0 {
		return "not_enrolled", nil
	}

	course := s.sibling("course", courseID)
	student.Courses = slices.Delete(student.Courses, i, i+1)
	stateOf[*schoolv1.Course](m, course).Taken--
	return "", []change{{s, &schoolv1.CourseLeft{Course: courseID}}, {course, &schoolv1.SeatFreed{}}}
}

func (m *model) decideForCourse(c command) (string, []change) {
	course := stateOf[*schoolv1.Course](m, c.stream)
	switch body := c.body.(type) {
	case *schoolv1.OpenCourse:
		m.states[c.stream] = &schoolv1.Course{Title: body.Title, Capacity: body.Capacity, Price: body.Price}
		return accept(c, &schoolv1.CourseOpened{Title: body.Title, Capacity: body.Capacity, Price: body.Price})
	case *schoolv1.AddTeacher:
		if slices.Contains(course.Teachers, body.Teacher) {
			return "", nil
		}

		course.Teachers = append(course.Teachers, body.Teacher)
		return accept(c, &schoolv1.TeacherAdded{Teacher: body.Teacher})
	case *schoolv1.RemoveTeacher:
		i := slices.Index(course.Teachers, body.Teacher)
		if i < 0 {
			return "not_a_teacher", nil
		}

		course.Teachers = slices.Delete(course.Teachers, i, i+1)
		return accept(c, &schoolv1.TeacherRemoved{Teacher: body.Teacher})
	}

	panic(fmt.Sprintf("the model lacks %T", c.body))
}

func (m *model) decideForWallet(c command, at circumstances) (string, []change) {
	if body, ok := c.body.(*schoolv1.OpenWallet); ok {
		m.states[c.stream] = &schoolv1.Wallet{Balance: body.Balance}
		return accept(c, &schoolv1.WalletOpened{Balance: body.Balance})
	}

	wallet := stateOf[*schoolv1.Wallet](m, c.stream)
	if wallet == nil {
		return "wallet_unknown", nil
	}

	switch body := c.body.(type) {
	case *schoolv1.Transfer:
		return m.transfer(c.stream, c.stream.sibling("wallet", body.To), body.Amount)
	case *schoolv1.ReceivePayment:
		wallet.Balance += body.Amount
		return accept(c, &schoolv1.Credited{Amount: body.Amount})
	case *schoolv1.Exchange:
		wallet.Balance += body.Units * at.rate
		return accept(c, &schoolv1.Credited{Amount: body.Units * at.rate})
	case *schoolv1.TopUp:
		if slices.Contains(wallet.CardPayments, body.Payment) {
			return "", nil
		}

		wallet.Balance += body.Amount
		wallet.CardPayments = append(wallet.CardPayments, body.Payment)
		return accept(c, &schoolv1.ToppedUp{Payment: body.Payment, Amount: body.Amount})
	case *schoolv1.ChargeFee:
		if body.Month <= wallet.ChargedMonth {
			return "", nil
		}

		fee := min(100, wallet.Balance)
		wallet.Balance -= fee
		wallet.ChargedMonth = body.Month
		return accept(c, &schoolv1.FeeCharged{Month: body.Month, Amount: fee})
	}

	panic(fmt.Sprintf("the model lacks %T", c.body))
}

func (m *model) transfer(from, to stream, amount int32) (string, []change) {
	payer := stateOf[*schoolv1.Wallet](m, from)
	payee := stateOf[*schoolv1.Wallet](m, to)
	switch {
	case payer.Balance < amount:
		return "insufficient_credit", nil
	case payee == nil:
		return "wallet_unknown", nil
	}

	payer.Balance -= amount
	payee.Balance += amount
	return "", []change{{from, &schoolv1.Debited{Amount: amount}}, {to, &schoolv1.Credited{Amount: amount}}}
}
