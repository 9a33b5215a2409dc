package decidertest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

type (
	guest   = *hotelv1.Guest
	booking = *hotelv1.Booking
)

var (
	register   = &hotelv1.Register{Name: "Ada", Email: "lovelace@example.org", Country: "GB"}
	registered = &hotelv1.Registered{Name: "Ada", Email: "lovelace@example.org", Country: "GB"}
	book       = &hotelv1.Book{GuestId: "g-1", Contact: &hotelv1.Contact{Name: "Ada"}}
	booked     = &hotelv1.Booked{
		GuestId:    "g-1",
		Contact:    &hotelv1.Contact{Name: "Ada"},
		Companions: []*hotelv1.Companion{{GuestId: "g-2", Name: "Charles"}},
		Rooms:      map[string]*hotelv1.Companion{"7": {GuestId: "g-3", Name: "Mary"}},
		PriceCents: 100,
	}
)

// leakTest is a scenario, and the texts that its failure must contain. A scenario without texts must pass.
type leakTest struct {
	scenario func(TB)
	want     []string
}

func runLeakTests(t *testing.T, tests map[string]leakTest) {
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			got := failures(test.scenario)
			t.Log(got)
			if len(test.want) == 0 && got != "" {
				t.Errorf("got a failure, want none")
			}

			for _, want := range test.want {
				if !strings.Contains(got, want) {
					t.Errorf("the failure does not contain %q", want)
				}
			}
		})
	}
}

// givenGuest returns a scenario of a guest with changed options.
func givenGuest(change decider.Option, events ...proto.Message) func(TB) {
	return func(t TB) { Given(t, hotel.Guests.With(change), events...) }
}

// givenBooking returns a scenario of a booking with a changed option.
func givenBooking(change decider.Option) func(TB) {
	return func(t TB) { Given(t, hotel.Bookings.With(change), booked) }
}

func TestLawOfErasure(t *testing.T) {
	copyName := decider.Apply(func(s guest, e *hotelv1.Registered) { s.Country = e.Name })
	runLeakTests(t, map[string]leakTest{
		"correct aggregates": {scenario: func(t TB) {
			Given(t, hotel.Guests, registered, &hotelv1.Noted{Text: "likes tea"})
			Given(t, hotel.Bookings, booked, decider.Forget("g-2"), booked)
		}},
		"copy in an unmarked field": {
			givenGuest(copyName, registered),
			[]string{"after hotel.v1.Registered, hotel.v1.Guest.country depends", "Mark the field"},
		},
		"copy in one of several streams": {
			func(t TB) {
				guests := hotel.Guests.With(copyName)
				NewStreams(t, guests).Do(guests, "g-1", register)
			},
			[]string{"hotel.v1.Guest.country", `"g-1" (the stream)`},
		},
		"copy after a command of Laws": {
			func(t TB) { Laws(t, hotel.Guests.With(copyName), Command{Body: register}) },
			[]string{"hotel.v1.Guest.country"},
		},
		"copy that a later event removes": {
			givenGuest(copyName, registered, &hotelv1.Registered{}),
			[]string{"hotel.v1.Guest.country"},
		},
		"ignored copy": {scenario: func(t TB) {
			givenGuest(copyName, registered)(IgnoreLeaks(IgnoreLeaks(t, "hotel.v1.Guest.country"), "other"))
		}},
		"other place ignored": {
			func(t TB) { givenGuest(copyName, registered)(IgnoreLeaks(t, "hotel.v1.Guest.name")) },
			[]string{`IgnoreLeaks(t, "hotel.v1.Guest.country")`},
		},
		"derived number": {
			givenBooking(decider.Apply(func(s booking, e *hotelv1.Booked) {
				s.PriceCents = int64(len(e.Rooms["7"].GetName()))
			})),
			[]string{"hotel.v1.Booking.price_cents", `subject "g-3"`},
		},
		"wrong subject": {
			givenBooking(decider.Apply(func(s booking, e *hotelv1.Booked) {
				s.GuestId = e.GuestId
				s.Contact = &hotelv1.Contact{Name: e.Companions[0].Name}
			})),
			[]string{"hotel.v1.Booking.contact", `subject "g-1"`, "same subject"},
		},
		"subject is not kept": {
			givenBooking(decider.Apply(func(s booking, e *hotelv1.Booked) { s.Contact = e.Contact })),
			[]string{"hotel.v1.Booking.contact", "keep that subject's ID"},
		},
		"only the state is marked": {
			givenGuest(decider.Apply(func(s guest, e *hotelv1.Commented) { s.Name = e.Text }),
				&hotelv1.Commented{Text: "Ada"}),
			[]string{`hotel.v1.Guest.name gets the value "Ada"`, "Mark the event's field"},
		},
		"empty fields are joined": {scenario: givenGuest(decider.Apply(func(s guest, e *hotelv1.Registered) {
			s.Notes = append(s.Notes, e.Name, e.Name+", "+e.Email)
		}), registered)},
	})
}

func TestPanicsAfterErasure(t *testing.T) {
	readContact := decider.Handle(func(_ decider.CommandInfo, s booking, _ *hotelv1.Note) (decider.Events, error) {
		return decider.Events{&hotelv1.Anonymized{}}[:min(1, len(s.Contact.Name))], nil
	})
	bookings := hotel.Bookings.With(readContact)
	runLeakTests(t, map[string]leakTest{
		"event handler": {
			givenBooking(decider.Apply(func(s booking, e *hotelv1.Booked) {
				s.GuestId = e.GuestId
				s.Contact = &hotelv1.Contact{Name: e.Contact.Name}
			})),
			[]string{"the state after hotel.v1.Booked cannot be computed", "getters"},
		},
		"view": {
			givenBooking(decider.View(func(s booking) guest { return &hotelv1.Guest{Name: s.Contact.Name} })),
			[]string{"decider.View of booking fails after an erasure"},
		},
		"attributes": {
			givenBooking(decider.Attributes(func(s booking) map[string]any {
				return map[string]any{"name": s.Contact.Name}
			})),
			[]string{"decider.Attributes of booking fails"},
		},
		"relation": {
			givenBooking(decider.Relation("contact", func(s booking) string { return s.Contact.Name })),
			[]string{"decider.Relation of booking fails"},
		},
		"command handler": {
			func(t TB) { Given(t, bookings, booked).When(&hotelv1.Note{}) },
			[]string{"the handler of hotel.v1.Note fails after an erasure"},
		},
		"command handler in one of several streams": {
			func(t TB) { NewStreams(t, bookings).Given(bookings, "b", booked).When(bookings, "b", &hotelv1.Note{}) },
			[]string{"the handler of hotel.v1.Note fails after an erasure"},
		},
	})
}

// upcastArrived returns an upcaster that fails if f returns nil.
func upcastArrived(f func(*hotelv1.Arrived) *hotelv1.Registered) decider.Option {
	return decider.Upcast(func(old *hotelv1.Arrived, _ time.Time) (*hotelv1.Registered, error) {
		if current := f(old); current != nil {
			return current, nil
		}

		return nil, errors.New("invalid event")
	})
}

func TestUpcastersKeepMarks(t *testing.T) {
	correct := upcastArrived(func(old *hotelv1.Arrived) *hotelv1.Registered {
		return &hotelv1.Registered{Name: old.Name, Country: old.Country}
	})
	runLeakTests(t, map[string]leakTest{
		"correct": {scenario: func(t TB) {
			Given(t, hotel.Guests.With(correct), &hotelv1.Arrived{Name: "Ada"}).ThenState(&hotelv1.Guest{Name: "Ada"})
		}},
		"old type with nested fields": {scenario: givenGuest(
			decider.Upcast(func(*hotelv1.Booked, time.Time) (*hotelv1.Noted, error) { return &hotelv1.Noted{}, nil }))},
		"marked to unmarked": {
			givenGuest(upcastArrived(func(old *hotelv1.Arrived) *hotelv1.Registered {
				return &hotelv1.Registered{Country: old.Name}
			})),
			[]string{"hotel.v1.Arrived is upcast to", "hotel.v1.Registered.country"},
		},
		"old type without the mark": {
			givenGuest(decider.Upcast(func(old *hotelv1.SignedUp, _ time.Time) (*hotelv1.Registered, error) {
				return &hotelv1.Registered{Name: old.Name}, nil
			})),
			[]string{"hotel.v1.SignedUp is upcast to", "hotel.v1.Registered.name", "old event types"},
		},
		"requires a personal field": {
			givenGuest(upcastArrived(func(old *hotelv1.Arrived) *hotelv1.Registered {
				if old.Name == "" {
					return nil
				}

				return &hotelv1.Registered{Name: old.Name}
			})),
			[]string{"cannot be computed after the erasure", "invalid event"},
		},
		"needs a realistic event": {
			givenGuest(upcastArrived(func(old *hotelv1.Arrived) *hotelv1.Registered {
				if len(old.Country) != 2 {
					return nil
				}

				return &hotelv1.Registered{Country: old.Name}
			}), &hotelv1.Arrived{Name: "Ada", Country: "GB"}),
			[]string{"after hotel.v1.Arrived, hotel.v1.Guest.country"},
		},
	})
}

// whenNote returns a scenario in which a registered guest handles a Note with f.
func whenNote(text string, f func(c decider.CommandInfo, s guest, text string) (proto.Message, error)) func(TB) {
	guests := hotel.Guests.With(decider.Ignore[*hotelv1.Commented](), decider.Ignore[*hotelv1.Booked](),
		decider.Handle(func(c decider.CommandInfo, s guest, cmd *hotelv1.Note) (decider.Events, error) {
			e, err := f(c, s, cmd.Text)
			if err != nil {
				return nil, err
			}

			return decider.Events{e}, nil
		}))
	return func(t TB) {
		command := Command{CommandInfo: decider.CommandInfo{Stream: "ada"}, Body: &hotelv1.Note{Text: text}}
		Given(t, guests, registered).WhenCommand(command)
	}
}

// whenRegister returns a scenario in which a new guest records the event that f returns.
func whenRegister(cmd *hotelv1.Register, f func(*hotelv1.Register) proto.Message) func(TB) {
	guests := hotel.Guests.With(decider.Ignore[*hotelv1.Booked](),
		decider.Handle(func(_ decider.CommandInfo, _ guest, cmd *hotelv1.Register) (decider.Events, error) {
			return decider.Events{f(cmd)}, nil
		}))
	return func(t TB) { Given(t, guests).When(cmd) }
}

func TestHandlersCopyNoPersonalData(t *testing.T) {
	comment := func(f func(guest) string) func(TB) {
		return whenNote("", func(_ decider.CommandInfo, s guest, _ string) (proto.Message, error) {
			return &hotelv1.Commented{Text: f(s)}, nil
		})
	}
	nameAsCountry := func(cmd *hotelv1.Register) proto.Message {
		return &hotelv1.Registered{Name: cmd.Name, Country: cmd.Name}
	}
	rejectEmail := hotel.Guests.With(
		decider.Handle(func(_ decider.CommandInfo, _ guest, cmd *hotelv1.Register) (decider.Events, error) {
			return nil, event.Reject("blocked", "%s is blocked in %s", cmd.Email, cmd.Country)
		}))
	runLeakTests(t, map[string]leakTest{
		"from the state": {
			comment(func(s guest) string { return "Thanks, " + strings.ToUpper(s.Name) + "!" }),
			[]string{`copies "Ada" from hotel.v1.Guest.name into hotel.v1.Commented.text`, "Mark that field"},
		},
		"from the command": {whenRegister(register, nameAsCountry), []string{"into hotel.v1.Registered.country"}},
		"into the key of a map": {
			whenNote("", func(_ decider.CommandInfo, s guest, _ string) (proto.Message, error) {
				return &hotelv1.Commented{Votes: map[string]int32{s.Email: 1}}, nil
			}),
			[]string{"into hotel.v1.Commented.votes"},
		},
		"to another subject": {
			whenNote("g-2", func(_ decider.CommandInfo, s guest, id string) (proto.Message, error) {
				return &hotelv1.Booked{GuestId: id, Contact: &hotelv1.Contact{Name: s.Name}}, nil
			}),
			[]string{`of the subject "ada" into hotel.v1.Booked.contact of the subject "g-2"`},
		},
		"same subject": {scenario: whenNote("", func(c decider.CommandInfo, s guest, _ string) (proto.Message, error) {
			return &hotelv1.Booked{GuestId: string(c.Stream), Contact: &hotelv1.Contact{Name: s.Name}}, nil
		})},
		"into the ID of a subject": {
			whenRegister(register, func(cmd *hotelv1.Register) proto.Message {
				return &hotelv1.Booked{GuestId: cmd.Email, Contact: &hotelv1.Contact{Name: cmd.Email}}
			}),
			[]string{"into hotel.v1.Booked.guest_id"},
		},
		"into the ID of the stream": {
			func(t TB) { NewStreams(t, hotel.Guests).When(hotel.Guests, "Ada", register) },
			[]string{"the ID of the stream guest/Ada contains the value of hotel.v1.Registered.name"},
		},
		"into a rejection": {
			whenNote("", func(_ decider.CommandInfo, s guest, _ string) (proto.Message, error) {
				return nil, event.Reject("banned", "%s is banned", s.Name)
			}),
			[]string{`into the message of "banned"`},
		},
		"from a rejected command": {
			func(t TB) { Given(t, rejectEmail).When(register) },
			[]string{`from hotel.v1.Register.email into the message of "blocked"`},
		},
		"ignored rejection": {scenario: func(t TB) {
			Given(IgnoreLeaks(t, "blocked"), rejectEmail).When(register).ThenRejected("blocked")
		}},
		"part of a longer word": {scenario: comment(func(guest) string { return "Canada adapts" })},
		"short value":           {scenario: whenRegister(&hotelv1.Register{Name: "Al"}, nameAsCountry)},
		"stream that resembles the name": {
			scenario: whenNote("", func(c decider.CommandInfo, _ guest, _ string) (proto.Message, error) {
				return nil, event.Reject("banned", "guest %s is banned", c.Stream)
			}),
		},
		"same value in two fields of the command": {scenario: func(t TB) {
			Given(t, hotel.Guests).When(&hotelv1.Register{Name: "Jordan", Country: "Jordan"})
		}},
		"two people with the same name": {scenario: func(t TB) {
			namesake := &hotelv1.Book{GuestId: "g-9", Contact: book.Contact}
			Given(t, hotel.Bookings, booked).When(namesake)
		}},
	})
}

func TestTransactionsCopyNoPersonalData(t *testing.T) {
	// The board has no personal fields.
	board := decider.New[*hotelv1.Commented]("board", decider.Boundary("reception"),
		decider.Ignore[*hotelv1.Commented](),
		decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Commented, cmd *hotelv1.Note) (decider.Events, error) {
			return decider.Events{&hotelv1.Commented{Text: cmd.Text}}, nil
		}))
	post := func(f func(guest) (event.StreamID, string)) func(TB) {
		guests := hotel.Guests.With(decider.Transaction(func(tx *decider.Tx, _ *hotelv1.Anonymize) error {
			state, _ := hotel.Guests.Read(tx, tx.Stream)
			id, text := f(state)
			_, err := board.Do(tx, id, &hotelv1.Note{Text: text})
			return err
		}))
		return func(t TB) {
			NewStreams(t, guests, board).Do(guests, "g-1", register).Do(guests, "g-1", &hotelv1.Anonymize{})
		}
	}
	runLeakTests(t, map[string]leakTest{
		"no copy": {scenario: post(func(s guest) (event.StreamID, string) { return "news", s.Country })},
		"into another aggregate": {
			post(func(s guest) (event.StreamID, string) { return "news", "Welcome, " + s.Name }),
			[]string{"from hotel.v1.Guest.name into hotel.v1.Commented.text"},
		},
		"into the ID of another stream": {
			post(func(s guest) (event.StreamID, string) { return event.StreamID("of-" + strings.ToLower(s.Name)), "" }),
			[]string{"the ID of the stream board/of-ada", `IgnoreLeaks(t, "board")`},
		},
	})
}

func TestForgetInScenarios(t *testing.T) {
	guests := hotel.Guests.With(
		decider.Handle(func(decider.CommandInfo, guest, *hotelv1.Anonymize) (decider.Events, error) {
			return decider.Events{decider.Forget("")}, nil
		}))
	erased := &hotelv1.Guest{Country: "GB"}
	t.Run("Given", func(t *testing.T) {
		Given(t, guests, registered, decider.Forget("")).ThenState(erased)
		Given(t, guests, registered, decider.ForgetAll()).ThenState(erased)
		Given(t, guests, registered, decider.Forget("other")).ThenState(guests.Fold(registered))
	})
	t.Run("Then", func(t *testing.T) {
		Given(t, guests, registered).When(&hotelv1.Anonymize{}).Then(decider.Forget("")).ThenState(erased)
		command := Command{CommandInfo: decider.CommandInfo{Stream: "g-1"}, Body: &hotelv1.Anonymize{}}
		Given(t, guests, registered).WhenCommand(command).Then(decider.Forget("g-1")).ThenState(erased)
	})
	t.Run("an erased unique value is free", func(t *testing.T) {
		NewStreams(t, guests).Do(guests, "g-1", register).
			When(guests, "g-2", register).ThenRejected("not_unique").
			When(guests, "g-1", &hotelv1.Anonymize{}).Then(In(guests, "g-1", decider.Forget(""))).
			Do(guests, "g-2", register)
	})
}

func TestInvalidSubjectIsRejected(t *testing.T) {
	const code = "invalid_data_subject"
	contact := &hotelv1.Contact{Name: "Contact"} // also a word in the rejection
	for name, command := range map[string]*hotelv1.Book{
		"empty":     {Contact: contact},
		"too long":  {GuestId: strings.Repeat("g", 257), Contact: contact},
		"U+0000":    {GuestId: "g\x00", Contact: contact},
		"in a list": {Companions: []*hotelv1.Companion{{Name: "Charles"}}},
	} {
		t.Run(name, func(t *testing.T) {
			Given(t, hotel.Bookings).When(command).ThenRejected(code)
			NewStreams(t, hotel.Bookings).When(hotel.Bookings, "b", command).ThenRejected(code)
		})
	}

	t.Run("without personal data", func(t *testing.T) {
		Given(t, hotel.Bookings).When(&hotelv1.Book{PriceCents: 1}).Then(&hotelv1.Booked{PriceCents: 1})
	})
	t.Run("a transaction cannot ignore the rejection", func(t *testing.T) {
		bookings := hotel.Bookings.With(decider.Boundary("reception"),
			decider.Transaction(func(tx *decider.Tx, _ *hotelv1.Note) error {
				_, _ = hotel.Bookings.Do(tx, tx.Stream, &hotelv1.Book{Contact: contact})
				return nil
			}))
		NewStreams(t, bookings).When(bookings, "b", &hotelv1.Note{}).ThenRejected(code)
	})
}

// blockLists rejects or ignores a Note with a text that the guest's personal notes contain.
func blockLists(ifBlocked error) *decider.Aggregate[guest] {
	return hotel.Guests.With(decider.Handle(func(_ decider.CommandInfo, s guest, cmd *hotelv1.Note) (
		decider.Events, error,
	) {
		if slices.Contains(s.Notes, cmd.Text) {
			return nil, ifBlocked
		}

		return decider.Events{&hotelv1.Noted{Text: cmd.Text}}, nil
	}))
}

func TestErasureChangesNoDecision(t *testing.T) {
	blocked := &hotelv1.Noted{Text: "eve@example.org"}
	note := &hotelv1.Note{Text: blocked.Text}
	rejecting := blockLists(event.Reject("blocked", "the address is blocked"))
	wantNote := []string{"changes the decision about hotel.v1.Note", `AllowErasureEffects(t, "hotel.v1.Note")`}
	whenBooked := func(decide func(booking) proto.Message) func(TB) {
		bookings := hotel.Bookings.With(
			decider.Handle(func(_ decider.CommandInfo, s booking, _ *hotelv1.Note) (decider.Events, error) {
				return decider.Events{decide(s)}, nil
			}))
		return func(t TB) { Given(t, bookings, booked).When(note) }
	}
	runLeakTests(t, map[string]leakTest{
		"a rejection ends":      {func(t TB) { Given(t, rejecting, blocked).When(note) }, wantNote},
		"a silent refusal ends": {func(t TB) { Given(t, blockLists(nil), blocked).When(note) }, wantNote},
		"in Laws": {
			func(t TB) { Laws(t, rejecting, Command{Body: note}, Command{Body: note}) }, wantNote,
		},
		"in another stream of a transaction": {
			func(t TB) {
				guests := hotel.Guests.With(decider.Transaction(func(tx *decider.Tx, _ *hotelv1.Anonymize) error {
					if list, _ := hotel.Guests.Read(tx, "list"); len(list.Notes) > 0 {
						return event.Reject("blocked", "the address is blocked")
					}

					return nil
				}))
				NewStreams(t, guests).Given(guests, "list", blocked).When(guests, "g-1", &hotelv1.Anonymize{})
			},
			[]string{"changes the decision about hotel.v1.Anonymize"},
		},
		"an amount changes only if one of two subjects is erased": {
			whenBooked(func(s booking) proto.Message {
				if (s.Contact == nil) != (s.Companions[0].Name == "") {
					return &hotelv1.Booked{PriceCents: 1}
				}

				return &hotelv1.Booked{PriceCents: 2}
			}),
			wantNote,
		},
		"an attribute changes": {
			givenGuest(decider.Attributes(func(s guest) map[string]any {
				return map[string]any{"blocked": len(s.Notes) > 0}
			}), blocked),
			[]string{`AllowErasureEffects(t, "blocked")`},
		},
		"a relation changes": {
			givenGuest(decider.Relation("contact", func(s guest) string { return s.Name }), registered),
			[]string{`AllowErasureEffects(t, "contact")`},
		},
		"only personal fields change": {scenario: whenBooked(func(s booking) proto.Message {
			return &hotelv1.Booked{GuestId: s.GuestId, Contact: s.Contact}
		})},
		"allowed": {scenario: func(t TB) {
			Given(IgnoreLeaks(AllowErasureEffects(t, "hotel.v1.Note"), "other"), rejecting, blocked).When(note)
		}},
	})
}

func TestMergeOfTwoSubjects(t *testing.T) {
	merge := func(more ...proto.Message) func(TB) {
		bookings := hotel.Bookings.With(
			decider.Handle(func(_ decider.CommandInfo, s booking, _ *hotelv1.Note) (decider.Events, error) {
				return append(decider.Events{&hotelv1.Linked{GuestId: "user-1", Contact: s.Contact}}, more...), nil
			}),
			decider.Apply(func(s booking, e *hotelv1.Linked) {
				s.GuestId = e.GuestId
				s.Contact = e.Contact
			}))
		link := Command{CommandInfo: defaultCommand, Body: &hotelv1.Note{}}
		return func(t TB) { Laws(t, bookings, Command{CommandInfo: defaultCommand, Body: book}, link) }
	}
	runLeakTests(t, map[string]leakTest{
		"the former subject is forgotten": {scenario: merge(decider.Forget("g-1"))},
		"the former subject remains":      {merge(), []string{`also return decider.Forget("g-1")`}},
	})
}
