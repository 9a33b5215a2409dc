package main

import (
	"context"
	"embed"
	"iter"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// timeout limits the functions of the consumers that have such a setting.
const timeout = 3 * time.Second

var optionalConsumers = []struct {
	name string
	part func(name string) cqrsflow.Part
}{
	{"visits", visits},
	{"mails", mails},
	{"carrier", carrier},
	{"webhooks", webhooks},
	{"welcome", welcome},
	{"published", published},
	{"payments", payments},
	// A program lists the removed consumers of these kinds only if it still has one of the same kind.
	{"other_topic", otherTopic},
}

//go:embed *.sql
var migrations embed.FS

func visits(name string) cqrsflow.Part {
	apply := func(ctx context.Context, tx pgx.Tx, b *projection.Batch) error {
		for _, e := range b.Events {
			booked, isBooked := e.Body.(*hotelv1.Booked)
			if !isBooked {
				continue
			}

			if _, err := ask(name, string(e.Stream)); err != nil {
				return err
			}

			if _, err := tx.Exec(ctx, `INSERT INTO visits VALUES ($1, $2)`, e.Stream, booked.Contact.GetName()); err != nil {
				return err
			}
		}

		return nil
	}
	return projection.Part(projection.Spec{
		Name: name, SchemaVersion: 1, Migrations: migrations, Aggregates: []string{"booking"}, Apply: apply,
		On: []projection.Handler{projection.On(func(*pgx.Batch, *event.Recorded, *decider.Forgotten) {})},
	})
}

// noteFor returns the command that a consumer sends for an input.
func noteFor(consumer, input string) (event.StreamID, *hotelv1.Note, error) {
	text, err := ask(consumer, input)
	return event.StreamID(consumer + "-" + input), &hotelv1.Note{Text: text}, err
}

func sendNote(ctx context.Context, app *cqrsflow.App, consumer, input string) error {
	guest, note, err := noteFor(consumer, input)
	if err != nil {
		return err
	}

	client, err := cqrsflow.Client(app, guests)
	if err != nil {
		return err
	}

	_, err = client.Do(ctx, guest, note)
	return err
}

func subscriberSpec(name string) subscriber.Spec {
	handle := func(ctx context.Context, e *event.Recorded, _ *hotelv1.Booked) error {
		return sendNote(ctx, cqrsflow.FromContext(ctx), name, string(e.Stream))
	}
	return subscriber.Spec{
		Name: name, BeginAt: consumers.Start, Timeout: timeout, On: []subscriber.Handler{subscriber.On(handle)},
	}
}

func mails(name string) cqrsflow.Part { return subscriber.Part(subscriberSpec(name)) }

func carrier(name string) cqrsflow.Part {
	spec := subscriberSpec(name)
	spec.RetryFor = time.Hour
	if !has("Forgotten") {
		return subscriber.Part(spec)
	}

	spec.StoresPersonalData = true
	spec.On = append(spec.On, subscriber.On(func(_ context.Context, e *event.Recorded, _ *decider.Forgotten) error {
		_, err := ask(name, "erase-"+string(e.Stream))
		return err
	}))
	return subscriber.Part(spec)
}

// webhooks calls the endpoint of each booking's guest, and sends no commands.
func webhooks(name string) cqrsflow.Part {
	call := func(_ context.Context, e *event.Recorded, body *hotelv1.Booked) error {
		_, err := ask(name+"/"+body.GuestId, e.ID())
		return err
	}
	return subscriber.Part(subscriber.Spec{
		Name: name, BeginAt: consumers.Start, Timeout: timeout, RetryFor: time.Hour,
		RetryKey: func(e *event.Recorded) string { return e.Body.(*hotelv1.Booked).GuestId },
		On:       []subscriber.Handler{subscriber.On(call)},
	})
}

func welcome(name string) cqrsflow.Part {
	react := func(e *event.Recorded, _ *hotelv1.Booked) iter.Seq2[event.StreamID, *hotelv1.Note] {
		guest, note, err := noteFor(name, string(e.Stream))
		if err != nil {
			panic(err) // a reactor's function has no other way to fail
		}

		// A text such as "a+b" stands for several notes.
		return func(yield func(event.StreamID, *hotelv1.Note) bool) {
			for text := range strings.SplitSeq(note.Text, "+") {
				if !yield(guest, &hotelv1.Note{Text: text}) {
					return
				}
			}
		}
	}
	return reactor.Part(reactor.Spec{
		Name: name, BeginAt: consumers.Start, On: []reactor.Handler{reactor.OnEach(react)},
	})
}

func published(name string) cqrsflow.Part {
	publish := func(e *event.Recorded, _ *hotelv1.Booked) ([]outbound.Record, error) {
		text, err := ask(name, string(e.Stream))
		return []outbound.Record{{Key: []byte(e.Stream), Value: []byte(text)}}, err
	}
	return outbound.Part(outbound.Spec{
		Name: name, Topic: os.Getenv("CONTRACT_OUTBOUND"), BeginAt: consumers.Start, Timeout: timeout,
		On: []outbound.Handler{outbound.Raw(publish)},
	})
}

func payments(name string) cqrsflow.Part {
	handle := func(_ context.Context, record *kgo.Record) (inbound.Command[*hotelv1.Note], error) {
		guest, note, err := noteFor(name, string(record.Key))
		command := inbound.Command[*hotelv1.Note]{Stream: guest, Body: note}
		if id, hasID := strings.CutPrefix(string(record.Value), "id="); hasID {
			command.ID = id
		}

		return command, err
	}
	return inbound.Part(inbound.Spec{
		Name: name, Topic: os.Getenv("CONTRACT_INBOUND"), BeginAt: consumers.Start, Timeout: timeout,
		On: inbound.Raw(handle),
	})
}

func otherTopic(name string) cqrsflow.Part {
	ignore := func(context.Context, *kgo.Record) (inbound.Command[*hotelv1.Note], error) {
		return inbound.Command[*hotelv1.Note]{}, consumers.ErrSkip
	}
	return inbound.Part(inbound.Spec{
		Name: name, Topic: os.Getenv("CONTRACT_OUTBOUND"), BeginAt: consumers.End, On: inbound.Raw(ignore),
	})
}
