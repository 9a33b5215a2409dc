package decider_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	dcbv1 "github.com/cqrsflow/cqrsflow/internal/testkit/dcb/v1"
)

// These tests use a boundary to solve the seven example problems of the Dynamic Consistency Boundary
// (https://dcb.events/examples/).

var (
	inDCB   = decider.Boundary("dcb")
	morning = time.Date(2026, 5, 4, 9, 0, 0, 0, time.UTC)
)

// after returns a command that is decided a while after morning.
func after(d time.Duration, id event.StreamID, body proto.Message) decidertest.Command {
	return decidertest.Command{
		CommandInfo: decider.CommandInfo{ID: "c", Stream: id, Time: morning.Add(d), RecordedTime: morning.Add(d)},
		Body:        body,
	}
}

func stamp(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(morning.Add(d)) }

// campus has the students ada and bob, and the courses a to d with one seat each.
func campus(t *testing.T, price int32) *decidertest.Streams {
	s := decidertest.NewStreams(t, school.Students, school.Courses, school.Counters, school.Invoices)
	for _, id := range []event.StreamID{"ada", "bob"} {
		s = s.Do(school.Students, id, &schoolv1.RegisterStudent{Name: "Kim", Email: string(id) + "@example.org"})
	}

	for _, id := range []event.StreamID{"a", "b", "c", "d"} {
		s = s.Do(school.Courses, id, &schoolv1.OpenCourse{Title: string(id), Capacity: 1, Price: price})
	}

	return s
}

func TestDCBCourseSubscriptions(t *testing.T) {
	enrol := func(course string) *schoolv1.Enrol { return &schoolv1.Enrol{Course: course} }
	campus(t, 0).
		When(school.Students, "ada", enrol("a")).
		Then(decidertest.In(school.Students, "ada", &schoolv1.CourseJoined{Course: "a"}),
			decidertest.In(school.Courses, "a", &schoolv1.SeatTaken{})).
		When(school.Students, "ada", enrol("a")).ThenRejected("already_enrolled").
		When(school.Students, "bob", enrol("a")).ThenRejected("course_full").
		When(school.Students, "bob", enrol("z")).ThenRejected("course_unknown").
		Do(school.Students, "ada", enrol("b")).Do(school.Students, "ada", enrol("c")).
		When(school.Students, "ada", enrol("d")).ThenRejected("too_many_courses").
		When(school.Courses, "d", &schoolv1.TakeSeat{}).ThenRejected("step_only").
		Do(school.Students, "ada", &schoolv1.Withdraw{Course: "a"}).
		Do(school.Students, "bob", enrol("a")).Do(school.Students, "ada", enrol("d"))
}

func TestDCBInvoiceNumber(t *testing.T) {
	s := campus(t, 500).Do(school.Students, "ada", &schoolv1.Enrol{Course: "a"}).
		When(school.Students, "bob", &schoolv1.Enrol{Course: "a"}).ThenRejected("course_full")
	s = s.When(school.Students, "bob", &schoolv1.Enrol{Course: "b"}).
		Then(decidertest.In(school.Students, "bob", &schoolv1.CourseJoined{Course: "b"}),
			decidertest.In(school.Courses, "b", &schoolv1.SeatTaken{}),
			decidertest.In(school.Counters, "2000", &schoolv1.NumberDrawn{Number: 2}),
			decidertest.In(school.Invoices, "2000-2", &schoolv1.InvoiceIssued{
				Invoice: &schoolv1.Invoice{Student: "bob", Course: "b", Amount: 500},
			}))
	for i, want := range []string{"ada", "bob", ""} { // the rejection has used no number
		if got := decidertest.StateOf(s, school.Invoices,
			event.StreamID(fmt.Sprint("2000-", i+1))); got.Student != want {
			t.Errorf("invoice %d is %v, want one of %q", i+1, got, want)
		}
	}
}

// A released name stays reserved for three more days. In an application, a cqrsflow.Deadline sends Expire.
func TestDCBUniqueUsername(t *testing.T) {
	const retention = 72 * time.Hour
	collect := func(s *dcbv1.Account) {
		s.Names = []string{s.Name}
		for _, r := range s.Retained {
			s.Names = append(s.Names, r.Name)
		}
	}
	accounts := decider.New[*dcbv1.Account]("account", inDCB, decider.Unique("names", decider.IgnoreCase),
		decider.Handle(func(c decider.CommandInfo, _ *dcbv1.Account, cmd *dcbv1.Rename) (decider.Events, error) {
			return decider.Events{&dcbv1.Renamed{Name: cmd.Name, At: timestamppb.New(c.Time)}}, nil
		}),
		decider.Handle(func(c decider.CommandInfo, _ *dcbv1.Account, _ *dcbv1.Expire) (decider.Events, error) {
			return decider.Events{&dcbv1.Expired{At: timestamppb.New(c.Time)}}, nil
		}),
		decider.Apply(func(s *dcbv1.Account, e *dcbv1.Renamed) {
			s.Retained = append(s.Retained, &dcbv1.Retained{
				Name:  s.Name,
				Until: timestamppb.New(e.At.AsTime().Add(retention)),
			})
			s.Name = e.Name
			collect(s)
		}),
		decider.Apply(func(s *dcbv1.Account, e *dcbv1.Expired) {
			s.Retained = slices.DeleteFunc(s.Retained, func(r *dcbv1.Retained) bool {
				return r.Until.AsTime().Before(e.At.AsTime())
			})
			collect(s)
		}))
	for _, next := range []string{"countess", ""} { // renamed, closed
		decidertest.NewStreams(t, accounts).Given(accounts, "1", &dcbv1.Renamed{Name: "ada", At: stamp(-time.Hour)}).
			When(accounts, "2", &dcbv1.Rename{Name: "ＡＤＡ"}).ThenRejected("not_unique").
			Given(accounts, "1", &dcbv1.Renamed{Name: next, At: stamp(0)}, &dcbv1.Expired{At: stamp(retention)}).
			When(accounts, "2", &dcbv1.Rename{Name: "ada"}).ThenRejected("not_unique").
			WhenCommand(accounts, after(retention+time.Second, "1", &dcbv1.Expire{})).
			Then(decidertest.In(accounts, "1", &dcbv1.Expired{At: stamp(retention + time.Second)})).
			Do(accounts, "2", &dcbv1.Rename{Name: "ada"})
	}
}

var (
	products = decider.New[*dcbv1.Product]("product", inDCB,
		decider.Handle(func(_ decider.CommandInfo, _ *dcbv1.Product, cmd *dcbv1.PriceSet) (decider.Events, error) {
			return decider.Events{cmd}, nil
		}),
		decider.Apply(func(s *dcbv1.Product, e *dcbv1.PriceSet) {
			if s.Replaced == nil {
				s.Replaced = map[int32]*timestamppb.Timestamp{}
			} else {
				s.Replaced[s.Price] = e.At
			}

			s.Price, s.Replaced[e.Price] = e.Price, e.At
		}))
	purchases = decider.New[*dcbv1.Order]("purchase", inDCB, decider.Unique("token"),
		decider.Handle(func(_ decider.CommandInfo, _ *dcbv1.Order, cmd *dcbv1.Place) (decider.Events, error) {
			return decider.Events{&dcbv1.Placed{Order: cmd.Order}}, nil
		}),
		decider.Apply(func(s *dcbv1.Order, e *dcbv1.Placed) { proto.Merge(s, e.Order) }))
)

// A cart is accepted at the prices that the customer has seen, if each was valid within the last ten minutes.
func TestDCBDynamicProductPrice(t *testing.T) {
	carts := purchases.With(decider.Transaction(func(tx *decider.Tx, cmd *dcbv1.Checkout) error {
		for _, id := range slices.Sorted(maps.Keys(cmd.Order.Prices)) {
			product, version := products.Read(tx, event.StreamID(id))
			seen := cmd.Order.Prices[id]
			if version == 0 || seen != product.Price && tx.Time.Sub(product.Replaced[seen].AsTime()) > 10*time.Minute {
				return event.Reject("price_invalid", "%s does not cost %d", id, seen)
			}
		}

		_, err := purchases.Do(tx, tx.Stream, &dcbv1.Place{Order: cmd.Order})
		return err
	}))
	s := decidertest.NewStreams(t, carts, products).
		Given(products, "tea", &dcbv1.PriceSet{Price: 300, At: stamp(-time.Hour)},
			&dcbv1.PriceSet{Price: 350, At: stamp(0)}).
		Given(products, "cup", &dcbv1.PriceSet{Price: 900, At: stamp(-time.Hour)})
	for _, c := range []struct {
		after  time.Duration
		prices map[string]int32
		valid  bool
	}{
		{time.Hour, map[string]int32{"tea": 350, "cup": 900}, true},
		{9 * time.Minute, map[string]int32{"tea": 300, "cup": 900}, true},
		{11 * time.Minute, map[string]int32{"tea": 300, "cup": 900}, false},
		{0, map[string]int32{"tea": 350, "cup": 1}, false},
		{0, map[string]int32{"pot": 0}, false},
	} {
		order := &dcbv1.Order{Prices: c.prices}
		o := s.WhenCommand(carts, after(c.after, "p-1", &dcbv1.Checkout{Order: order}))
		if c.valid {
			o.Then(decidertest.In(carts, "p-1", &dcbv1.Placed{Order: order}))
		} else {
			o.ThenRejected("price_invalid")
		}
	}
}

// A token confirms its own address, once, within an hour, and only together with the account.
func TestDCBOptInToken(t *testing.T) {
	signUps := decider.New[*dcbv1.SignUp]("signup", inDCB,
		decider.Handle(func(c decider.CommandInfo, s *dcbv1.SignUp, cmd *dcbv1.Use) (decider.Events, error) {
			switch {
			case s.Email != cmd.Email:
				return nil, event.Reject("token_unknown", "no sign-up has this token and address")
			case s.Used:
				return nil, event.Reject("token_used", "the token has been used")
			case c.Time.Sub(s.Since.AsTime()) > time.Hour:
				return nil, event.Reject("token_expired", "the token has expired")
			}

			return decider.Events{&dcbv1.Used{}}, nil
		}, decider.Step),
		decider.Apply(func(s *dcbv1.SignUp, e *dcbv1.Begun) { s.Email, s.Since = e.Email, e.At }),
		decider.Apply(func(s *dcbv1.SignUp, _ *dcbv1.Used) { s.Used = true }))
	members := decider.New[*dcbv1.Account]("member", inDCB, decider.Unique("name"),
		decider.Handle(func(_ decider.CommandInfo, _ *dcbv1.Account, cmd *dcbv1.Rename) (decider.Events, error) {
			return decider.Events{&dcbv1.Renamed{Name: cmd.Name}}, nil
		}, decider.Step),
		decider.Apply(func(s *dcbv1.Account, e *dcbv1.Renamed) { s.Name = e.Name }))
	members = members.With(decider.Transaction(func(tx *decider.Tx, cmd *dcbv1.Confirm) error {
		if _, err := signUps.Do(tx, event.StreamID(cmd.Token), &dcbv1.Use{Email: cmd.Email}); err != nil {
			return err
		}

		_, err := members.Do(tx, tx.Stream, &dcbv1.Rename{Name: cmd.Email})
		return err
	}))
	const ada = "ada@example.org"
	confirm := func(d time.Duration, id event.StreamID, email, token string) decidertest.Command {
		return after(d, id, &dcbv1.Confirm{Email: email, Token: token})
	}
	decidertest.NewStreams(t, members, signUps).
		Given(signUps, "t-1", &dcbv1.Begun{Email: ada, At: stamp(0)}).Given(signUps, "t-2",
		&dcbv1.Begun{Email: ada, At: stamp(0)}).
		WhenCommand(members, confirm(0, "m-1", ada, "t-9")).ThenRejected("token_unknown").
		WhenCommand(members, confirm(0, "m-1", "eve@example.org", "t-1")).ThenRejected("token_unknown").
		WhenCommand(members, confirm(61*time.Minute, "m-1", ada, "t-1")).ThenRejected("token_expired").
		WhenCommand(members, confirm(time.Hour, "m-1", ada, "t-1")).
		Then(decidertest.In(signUps, "t-1", &dcbv1.Used{}), decidertest.In(members, "m-1", &dcbv1.Renamed{Name: ada})).
		WhenCommand(members, confirm(time.Hour, "m-2", ada, "t-1")).ThenRejected("token_used").
		WhenCommand(members, confirm(time.Hour, "m-2", ada, "t-2")).ThenRejected("not_unique")
}

// A form that is submitted twice makes one order, although the server gives each attempt another ID.
func TestDCBPreventRecordDuplication(t *testing.T) {
	place := func(token string) *dcbv1.Place { return &dcbv1.Place{Order: &dcbv1.Order{Token: token}} }
	decidertest.NewStreams(t, purchases).Do(purchases, "p-1", place("form-1")).
		When(purchases, "p-2", place("form-1")).ThenRejected("not_unique").
		When(purchases, "p-2", place("form-2")).
		Then(decidertest.In(purchases, "p-2", &dcbv1.Placed{Order: place("form-2").Order}))
}

// An aggregate in a boundary behaves like any other: its handlers see only their own stream and version.
func TestDCBEventSourcedAggregate(t *testing.T) {
	open := &schoolv1.OpenCourse{Title: "e", Capacity: 2}
	s := campus(t, 0).When(school.Courses, "e", open).
		Then(decidertest.In(school.Courses, "e", &schoolv1.CourseOpened{Title: "e", Capacity: 2})).
		When(school.Courses, "e", open).ThenRejected("course_exists").
		Do(school.Students, "ada", &schoolv1.Enrol{Course: "e"}).Do(school.Students, "ada",
		&schoolv1.Enrol{Course: "a"})
	if got, want := decidertest.StateOf(s, school.Courses,
		"e"), (&schoolv1.Course{Title: "e", Capacity: 2, Taken: 1}); !proto.Equal(got, want) {
		t.Errorf("the course is %v, want %v", got, want)
	}
}
