//go:build integration || full

package application_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/prepared"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/freight"
	freightv1 "github.com/cqrsflow/cqrsflow/internal/testkit/freight/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/producer"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// depot is a running App of package freight.
type depot struct {
	app     *cqrsflow.App
	parcels *producer.Client[*freightv1.Parcel]
	servers *datadir.DevFile
	// price is the price that quote fills in.
	price atomic.Int32
	// hasExpired makes quote reject every booking.
	hasExpired atomic.Bool
}

// depotPolicy permits everything, so that only the preparation protects the price.
const depotPolicy = `@id("all") permit (principal, action, resource) unless { principal == User::"eve" };
	@id("anonymous") permit (principal is Anonymous, action, resource);`

// bookings is an inbound topic whose handler passes on the records unchecked, and records their key as metadata.
var bookings = inbound.Spec{
	Name:    "bookings",
	Topic:   "partner.bookings",
	BeginAt: consumers.Start,
	On: inbound.Raw(func(_ context.Context, r *kgo.Record) (inbound.Command[*freightv1.Book], error) {
		book := &freightv1.Book{}
		metadata := event.Metadata{"key": string(r.Key)}
		err := codec.Unmarshal(codec.ContentTypeJSON, r.Value, book)
		return inbound.Command[*freightv1.Book]{Stream: event.StreamID(r.Key), Body: book, Metadata: metadata}, err
	}),
}

// optionalLogin is like login, but treats a request without a name as anonymous.
func optionalLogin(r *http.Request) (principal.Principal, error) {
	if name, _, _ := r.BasicAuth(); name == "" {
		return principal.Principal{}, nil
	}

	return login(r)
}

func runDepot(t *testing.T, policyMode string) *depot {
	t.Helper()
	d := &depot{}
	d.price.Store(100)

	cfg := cqrsflow.Config{DataDir: t.TempDir(), PolicyMode: policyMode, Authenticate: optionalLogin}
	parts := append(freight.Parts(d.quote), inbound.Part(bookings), cqrsflow.Policies(depotPolicy), console.Part())
	d.app = runApp(t, cfg, parts...)
	require.NoError(t, d.app.Ready(t.Context()))

	var err error
	d.parcels, err = cqrsflow.Client(d.app, freight.Aggregate)
	require.NoError(t, err)
	d.servers, err = datadir.FindDevFile(cfg.DataDir)
	require.NoError(t, err)
	return d
}

// quote prepares a booking. Some zones make it misbehave.
func (d *depot) quote(ctx context.Context, stream event.StreamID, book *freightv1.Book) error {
	if d.hasExpired.Load() {
		return event.Reject("quote_expired", "ask for a new quote")
	}

	switch book.Zone {
	case "moon":
		return event.Reject("zone_unknown", "we do not deliver there")
	case "down":
		return fmt.Errorf("secret: %w", event.ErrUnavailable)
	case "panic":
		panic("secret")
	case "negative":
		book.PriceCents = -1
		return nil
	case "gift":
		book.Gifts = []*freightv1.Item{withForeignField(&freightv1.Item{})}
	case "send":
		parcels, err := cqrsflow.Client(cqrsflow.FromContext(ctx), freight.Aggregate)
		if err != nil {
			return err
		}

		_, err = parcels.Do(ctx, stream, &freightv1.Note{})
		return err
	}

	book.PriceCents = d.price.Load()
	book.QuotedFor = new(principal.FromContext(ctx).String() + " " + string(stream))
	return nil
}

// post sends a request as a user, and returns the response. A header has the form "Name: value".
func post(h http.Handler, user, path, body string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
	r.SetBasicAuth(user, "")
	for _, text := range headers {
		name, value, _ := strings.Cut(text, ": ")
		r.Header.Add(name, value)
	}

	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// requireResponse checks the status of a response, and that its body contains a text.
func requireResponse(t *testing.T, w *httptest.ResponseRecorder, status int, text string) {
	t.Helper()
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		t.Fatalf("got %d %s, want %d with %s", w.Code, w.Body, status, text)
	}
}

// bookingsWithAPrice are the ways to write a prepared field in JSON, with the path of that field.
var bookingsWithAPrice = map[string]string{
	`{"zone": "a", "priceCents": 1}`:                              "priceCents",
	`{"zone": "a", "price_cents": "1"}`:                           "priceCents",
	`{"zone": "a", "quotedFor": ""}`:                              "quotedFor",
	`{"zone": "a", "gifts": [{}]}`:                                "gifts",
	`{"zone": "a", "box": {"priceCents": 1}}`:                     "box.priceCents",
	`{"zone": "a", "items": [{}, {"price_cents": 1}]}`:            "items[1].priceCents",
	`{"zone": "a", "items": [{"parts": [{"priceCents": 1}]}]}`:    "items[0].parts[0].priceCents",
	`{"zone": "a", "extras": {"x": {"priceCents": 1, "sku":""}}}`: `extras["x"].priceCents`,
}

func TestNoCallerCanSetAPreparedField(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	for _, mode := range []string{"enforce", "off"} {
		t.Run("policies "+mode, func(t *testing.T) {
			t.Parallel()
			d := runDepot(t, mode)
			t.Run("HTTP", d.testHTTPCannotSet)
			t.Run("console", d.testConsoleCannotSet)
			t.Run("Go", d.testGoCannotSet)
			t.Run("unknown fields", d.testUnknownFieldsAreNotSent)
			t.Run("Kafka", d.testKafkaCannotSet)
			t.Run("inbound topic", d.testInboundCannotSet)

			_, err := d.parcels.Do(t.Context(), "cheap", &freightv1.Note{}, producer.IfVersion(0))
			require.NoError(t, err, "no attempt may have appended an event")
		})
	}
}

func (d *depot) testHTTPCannotSet(t *testing.T) {
	for body, field := range bookingsWithAPrice {
		want := fmt.Sprintf(`{"field":%q,"message":"is set by the server; leave it out"}`, field)
		t.Run("command "+field, func(t *testing.T) {
			requireResponse(t, post(d.app, "ada", "/v1/parcels/cheap/book", body), 422, want)
		})
		t.Run("asynchronous "+field, func(t *testing.T) {
			requireResponse(t, post(d.app, "ada", "/v1/parcels/cheap/book", body, "Prefer: respond-async"), 422, want)
		})
		t.Run("transaction "+field, func(t *testing.T) {
			response := post(d.app, "ada", "/v1/parcels/cheap/rebook", `{"book": `+body+`}`)
			requireResponse(t, response, 422, strings.Replace(want, `"field":"`, `"field":"book.`, 1))
		})
		t.Run("batch "+field, func(t *testing.T) {
			line := `{"aggregate": "parcel", "id": "cheap", "command": "book", "data": ` + body + `}`
			requireResponse(t, post(d.app, "ada", "/v1/commands", line), 200, want)
		})
	}

	t.Run("null and zero are like an absent field", func(t *testing.T) {
		for _, fields := range []string{`"priceCents": 0`, `"price_cents": null, "quotedFor": null, "gifts": []`} {
			response := post(d.app, "ada", "/v1/parcels/zero/book", `{"zone": "a", `+fields+`}`)
			requireResponse(t, response, 200, `"priceCents":100`)
		}
	})

	t.Run("protobuf is not accepted", func(t *testing.T) {
		body, err := proto.Marshal(&freightv1.Book{Zone: "a", PriceCents: 1})
		require.NoError(t, err)
		const path = "/v1/parcels/cheap/book"
		requireResponse(t, post(d.app, "ada", path, string(body), "Content-Type: application/protobuf"), 415, "")
		requireResponse(t, post(d.app, "ada", path, string(body)), 400, "malformed_request")
	})

	t.Run("OpenAPI does not offer the fields", func(t *testing.T) {
		_, document := ask(d.app, "/openapi.json", "ada")
		for message, want := range map[string]string{
			"Book": `["box","due","extras","items","labels","zone"]`,
			"Item": `["parts","sku"]`,
		} {
			require.JSONEq(t, want, gjson.Get(document, `components.schemas.freight\.v1\.`+message+".properties.@keys").Raw)
		}
	})
}

func (d *depot) testConsoleCannotSet(t *testing.T) {
	_, page := ask(d.app, "/console/send?aggregate=parcel&command=book&key=k", "ada")
	require.Contains(t, page, `name="zone"`)
	require.NotContains(t, page, "priceCents")

	submit := func(form string) *httptest.ResponseRecorder {
		return post(d.app, "ada", "/console/send", "aggregate=parcel&command=book&zone=a&"+form,
			"Content-Type: application/x-www-form-urlencoded", "Sec-Fetch-Site: same-origin")
	}
	require.Contains(t, submit(`id=cheap&extras={"x":{"priceCents":1}}`).Body.String(), "is set by the server")

	submit("id=form&priceCents=1")
	result, err := d.parcels.Do(t.Context(), "form", &freightv1.Note{})
	require.NoError(t, err)
	require.EqualValues(t, 100, result.State.PriceCents, "the console must ignore inputs that are not in its form")
}

// claimPrepared claims that a Book was prepared.
func claimPrepared(c *wire.Command) {
	c.Prepared = prepared.Fingerprint((&freightv1.Book{}).ProtoReflect().Descriptor())
}

// withForeignField adds a field that only a newer schema of another system has.
func withForeignField[M proto.Message](message M) M {
	message.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 99, protowire.VarintType), 1))
	return message
}

// The processor would refuse these fields.
func (d *depot) testUnknownFieldsAreNotSent(t *testing.T) {
	_, err := d.parcels.Do(t.Context(), "gift", &freightv1.Book{Zone: "gift"})
	require.NoError(t, err, "in a prepared field")

	_, err = d.parcels.Do(t.Context(), "gift", withForeignField(&freightv1.Note{}))
	require.NoError(t, err, "in the client's command")
}

func (d *depot) testGoCannotSet(t *testing.T) {
	// The encoding of this message contains the price, although the Go field is zero.
	smuggled := &freightv1.Book{Zone: "a"}
	smuggled.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 2, protowire.VarintType), 1))

	for name, ctx := range map[string]context.Context{
		"as the application": t.Context(),
		"as a user":          principal.NewContext(t.Context(), principal.Principal{Kind: principal.User, ID: "ada"}),
		"anonymously":        principal.NewContext(t.Context(), principal.Principal{}),
	} {
		t.Run(name, func(t *testing.T) {
			for _, book := range []*freightv1.Book{{Zone: "a", PriceCents: 1}, smuggled} {
				_, err := d.parcels.Do(ctx, "cheap", book)
				require.ErrorContains(t, err, "priceCents is set by the server")

				_, _, err = d.parcels.Await(ctx, "cheap", book, []string{"freight.v1.Booked"})
				require.ErrorContains(t, err, "priceCents is set by the server")
			}
		})
	}
}

func (d *depot) testKafkaCannotSet(t *testing.T) {
	keys, err := signature.ParseKeyring(d.servers.PrincipalKeys)
	require.NoError(t, err)
	publisher, err := producerserver.NewPublisher(t.Context(), producerserver.PublisherConfig{
		Kafka:      []kgo.Opt{kgo.SeedBrokers(d.servers.Kafka)},
		Aggregates: []string{"depot"},
	})
	require.NoError(t, err)
	defer publisher.Close()

	cheap := &freightv1.Book{Zone: "a", PriceCents: 1}
	sign := func(keys *signature.Keyring, service string, body proto.Message) func(*wire.Command) {
		return func(c *wire.Command) {
			data, err := codec.Marshal(body)
			require.NoError(t, err)
			signer := signature.Signer{Keys: keys, As: principal.Principal{Kind: principal.Service, ID: service}}
			require.NoError(t, signer.Sign(c, codec.ContentTypeProtobuf, data))
		}
	}
	otherFields := func(c *wire.Command) { c.Prepared = "0123456789abcdef" }
	rejected := func(c *wire.Command) { c.MarkRejected(event.Reject("too_cheap", "no")) }
	inExperiment := func(c *wire.Command) { c.Variant = "prices=v2" }
	resent := func(c *wire.Command) {
		c.Cause = wire.Cause{Reactor: "prices", Event: event.Position{Aggregate: "depot"}, Failures: 1}
	}
	type options = []func(*wire.Command)
	const notPrepared, forged = wire.CodeNotPrepared, wire.CodePrincipalInvalid
	for name, tc := range map[string]struct {
		options options
		want    string
	}{
		"unsigned":                     {nil, notPrepared},
		"unsigned, with the header":    {options{claimPrepared}, notPrepared},
		"signed by a service":          {options{sign(keys, "app", cheap)}, notPrepared},
		"signed as rejected":           {options{rejected, sign(keys, "app", cheap)}, "too_cheap"},
		"signed for an experiment":     {options{inExperiment, sign(keys, "app", cheap)}, notPrepared},
		"resent as a dead letter":      {options{resent, sign(keys, wire.ReactorService, cheap)}, notPrepared},
		"prepared by another release":  {options{otherFields, sign(keys, "app", cheap)}, notPrepared},
		"header added after signing":   {options{sign(keys, "app", cheap), claimPrepared}, forged},
		"price changed after signing":  {options{claimPrepared, sign(keys, "app", &freightv1.Book{Zone: "a"})}, forged},
		"signed with the built-in key": {options{claimPrepared, sign(signature.Unkeyed(), "app", cheap)}, forged},
	} {
		t.Run(name, func(t *testing.T) {
			command := wire.Command{ID: transport.NewCommandID(), Type: codec.Name(cheap)}
			command.SendTo(event.Address{Boundary: "depot", Aggregate: "parcel", Stream: "cheap"}, false)
			for _, option := range tc.options {
				option(&command)
			}

			body, err := codec.Marshal(cheap)
			require.NoError(t, err)
			outcome, err := publisher.Do(t.Context(), command, "parcel", codec.ContentTypeProtobuf, body)
			require.NoError(t, err)
			require.Equal(t, tc.want, outcome.Code)
		})
	}

	t.Run("a copy of an anonymous record that was not accepted", func(t *testing.T) {
		anonymous := principal.NewContext(t.Context(), principal.Principal{})
		result, _ := d.parcels.Do(anonymous, "cheap", &freightv1.Book{Zone: "a"}, producer.IfVersion(7))
		require.Equal(t, wire.CodeVersionConflict, result.Code)

		sent, err := publisher.Sent(t.Context(), wire.OutcomeOf(result.Outcome))
		require.NoError(t, err)
		outcome, err := publisher.Do(t.Context(), sent.Command, "parcel", sent.ContentType, sent.Data)
		require.NoError(t, err)
		require.Equal(t, forged, outcome.Code)
	})
}

func (d *depot) testInboundCannotSet(t *testing.T) {
	partner, err := kgo.NewClient(kgo.SeedBrokers(d.servers.Kafka), kgo.DefaultProduceTopic(bookings.Topic))
	require.NoError(t, err)
	defer partner.Close()
	require.NoError(t, partner.ProduceSync(t.Context(),
		kgo.KeyStringRecord("cheap", `{"zone": "a", "priceCents": 1}`),
		kgo.KeyStringRecord("partner", `{"zone": "a"}`)).FirstErr())

	poll.Until(t, "the record with a price is a dead letter", func() bool {
		_, pipeline := ask(d.app, "/v1/pipeline/jobs?state=dead", "ada")
		return strings.Contains(pipeline, "priceCents is set by the server")
	})

	var booked event.Recorded
	poll.Until(t, "the other record is booked", func() bool {
		for recorded, err := range cqrsflow.Read(d.app, freight.Aggregate).Events(t.Context(), "partner") {
			booked = recorded
			return err == nil
		}

		return false
	})
	require.Equal(t, "service:inbound.bookings partner", booked.Body.(*freightv1.Booked).QuotedFor)
	require.Equal(t, event.Metadata{"key": "partner"}, booked.Metadata)
}

func TestPrepare(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)
	d := runDepot(t, "enforce")

	t.Run("every sender gets the price", func(t *testing.T) {
		const line = `{"aggregate": "parcel", "id": "p", "command": "book", "data": {"zone": "a"}}`
		const want = `"priceCents":100,"quotedFor":"user:ada p"`
		requireResponse(t, post(d.app, "ada", "/v1/parcels/p/book", `{"zone": "a"}`), 200, want)
		requireResponse(t, post(d.app, "ada", "/v1/parcels/p/rebook", `{"book": {"zone": "a"}}`), 200, want)
		requireResponse(t, post(d.app, "ada", "/v1/commands", line), 200, want)

		book := &freightv1.Book{Zone: "a"}
		result, err := d.parcels.Do(t.Context(), "p", book)
		require.NoError(t, err)
		require.Equal(t, "service:app p", result.State.QuotedFor)
		require.Zero(t, book.PriceCents, "the caller's message must not change")
	})

	t.Run("an anonymous sender stays anonymous", func(t *testing.T) {
		anonymous := principal.NewContext(t.Context(), principal.Principal{})
		result, err := d.parcels.Do(anonymous, "anonymous", &freightv1.Book{Zone: "a"})
		require.NoError(t, err)
		require.Empty(t, result.Principal)

		response := post(d.app, "", "/v1/parcels/anonymous/book", `{"zone": "a"}`)
		requireResponse(t, response, 200, `"quotedFor":"anonymous anonymous"`)
	})

	t.Run("policies still apply", func(t *testing.T) {
		eve := principal.NewContext(t.Context(), principal.Principal{Kind: principal.User, ID: "eve"})
		result, _ := d.parcels.Do(eve, "p", &freightv1.Book{Zone: "a"})
		require.Equal(t, wire.CodePermissionDenied, result.Code)
	})

	t.Run("a retry after a price change is a repetition", func(t *testing.T) {
		const path, key = "/v1/parcels/retry/book", "Idempotency-Key: k-1"
		requireResponse(t, post(d.app, "ada", path, `{"zone": "a"}`, key), 200, `"priceCents":100`)

		d.price.Store(200)
		defer d.price.Store(100)
		retry := post(d.app, "ada", path, `{"zone": "a"}`, key)
		requireResponse(t, retry, 200, `"priceCents":100`)
		require.Equal(t, "true", retry.Header().Get("Idempotent-Replayed"))
		requireResponse(t, post(d.app, "ada", path, `{"zone": "b"}`, key), 422, wire.CodeCommandIDReused)
	})

	t.Run("the function cannot reject the retry of an accepted command", func(t *testing.T) {
		const path, key, body = "/v1/parcels/expired/book", "Idempotency-Key: k-2", `{"zone": "a"}`
		book := func(id string) (producer.Result[*freightv1.Parcel], error) {
			return d.parcels.Do(t.Context(), "expired", &freightv1.Book{Zone: "a"}, producer.WithID(id))
		}
		requireResponse(t, post(d.app, "ada", path, body, key), 200, `"priceCents":100`)
		_, err := book("first")
		require.NoError(t, err)

		d.hasExpired.Store(true)
		defer d.hasExpired.Store(false)
		requireResponse(t, post(d.app, "ada", path, body, key), 200, `"priceCents":100`)
		const line = `{"aggregate":"parcel","id":"expired","command":"book","commandId":"k-2","data":` + body + "}"
		requireResponse(t, post(d.app, "ada", "/v1/commands", line, "Content-Type: application/x-ndjson"),
			200, `"replayed":true`)
		retry, err := book("first")
		require.NoError(t, err)
		require.True(t, retry.Replayed)

		const reason = "ask for a new quote"
		requireResponse(t, post(d.app, "ada", path, body, "Idempotency-Key: new"), 422, reason)
		requireResponse(t, post(d.app, "ada", path, body, "Idempotency-Key: new", "Prefer: respond-async"), 422, reason)
		requireResponse(t, post(d.app, "ada", path, `{"zone": "b"}`, key), 422, reason)
		requireResponse(t, post(d.app, "bea", path, body, key), 422, reason)
		_, err = book("second")
		require.ErrorContains(t, err, "quote_expired: "+reason)
	})

	for zone, want := range map[string]struct {
		status int
		text   string
	}{
		"moon":     {422, `"code":"zone_unknown"`},
		"negative": {500, `"code":"internal"`},
		"down":     {503, `"code":"unavailable"`},
		"panic":    {500, `"code":"internal"`},
		"send":     {500, `"code":"internal"`},
	} {
		t.Run("the response for the zone "+zone, func(t *testing.T) {
			response := post(d.app, "ada", "/v1/parcels/failed/book", `{"zone": "`+zone+`"}`)
			requireResponse(t, response, want.status, want.text)
			require.NotContains(t, response.Body.String(), "secret")
		})
	}

	t.Run("a rejection in Go", func(t *testing.T) {
		result, err := d.parcels.Do(t.Context(), "p", &freightv1.Book{Zone: "moon"})
		rejection, ok := errors.AsType[*event.Rejection](err)
		require.True(t, ok, "got %v, want a rejection", err)
		require.Equal(t, "zone_unknown", rejection.Code)
		require.Nil(t, result.State)
	})

	t.Run("a deadline's command is prepared", func(t *testing.T) {
		_, err := d.parcels.Do(t.Context(), "late", &freightv1.Book{Zone: "a", Due: timestamppb.New(time.Now())})
		require.NoError(t, err)
		poll.Until(t, "the fee is charged", func() bool {
			row, err := cqrsflow.Read(d.app, freight.Aggregate).State(t.Context(), "late")
			return err == nil && row.State.FeeCents == freight.Fee
		})
	})

	t.Run("a preview does not decide without the price", func(t *testing.T) {
		noted := post(d.app, "ada", "/v1/parcels/p/note", `{}`)
		_, body := ask(d.app, "/v1/parcels/p/preview", "ada", "Cqrs-After: "+noted.Header().Get("Cqrs-Position"))
		require.Contains(t, body, `{"command":"book","accepted":true}`)
	})
}

func TestMistakesWithPrepareFailTheStart(t *testing.T) {
	complete := func(more ...cqrsflow.Part) []cqrsflow.Part {
		return append(freight.Parts(fillNothing[*freightv1.Book]), more...)
	}
	bookOnNote := reactor.Handle(func(e *event.Recorded, _ *freightv1.Noted) (event.StreamID, *freightv1.Book) {
		return e.Stream, &freightv1.Book{PriceCents: 1}
	})
	withPricedExample := freight.Aggregate.With(decider.Handle(
		func(decider.CommandInfo, *freightv1.Parcel, *freightv1.Charge) (decider.Events, error) {
			return nil, nil
		},
		decider.Example(`{"feeCents": 1}`)))
	withPricedDeadline := complete()
	withPricedDeadline[0] = cqrsflow.Aggregate(freight.Aggregate, cqrsflow.List("due"),
		cqrsflow.Deadline("due", &freightv1.Charge{FeeCents: 1}, cqrsflow.DueTime))

	for want, parts := range map[string][]cqrsflow.Part{
		"Book.price_cents, but nothing fills it in": {cqrsflow.Aggregate(freight.Aggregate)},
		"Note, which has no prepared field":         complete(cqrsflow.Prepare(fillNothing[*freightv1.Note])),
		"Item, which no aggregate registers":        complete(cqrsflow.Prepare(fillNothing[*freightv1.Item])),
		"freight.v1.Book twice":                     complete(cqrsflow.Prepare(fillNothing[*freightv1.Book])),
		"needs a generated type":                    complete(cqrsflow.Prepare(fillNothing[proto.Message])),
		"freight.v1.Book is nil":                    freight.Parts(nil),
		"has the prepared field feeCents":           {cqrsflow.Aggregate(withPricedExample)},
		"feeCents is set by the server":             withPricedDeadline,
		"a reactor cannot do I/O": complete(
			reactor.Part(reactor.Spec{Name: "books", BeginAt: consumers.Start, On: []reactor.Handler{bookOnNote}})),
	} {
		t.Run(want, func(t *testing.T) {
			_, err := cqrsflow.New(cqrsflow.Config{}, append(parts, embedded.Part())...)
			require.ErrorIs(t, err, event.ErrConfig)
			require.ErrorContains(t, err, want)
		})
	}

	t.Run("without policies and keys, anyone could forge the signature", func(t *testing.T) {
		cfg := cqrsflow.Config{
			Kafka: []kgo.Opt{kgo.SeedBrokers(free)}, PolicyMode: "off", ProcessRoles: []string{"command"},
		}
		_, err := cqrsflow.New(cfg, complete()...)
		require.ErrorIs(t, err, event.ErrConfig)
		require.ErrorContains(t, err, "even without policies")
	})
}

func fillNothing[C proto.Message](context.Context, event.StreamID, C) error { return nil }

// The test of a handler passes the command as the handler receives it.
func TestDecidertestTakesPreparedCommands(t *testing.T) {
	decidertest.Given(t, freight.Aggregate).
		When(&freightv1.Book{Zone: "a", PriceCents: 100}).
		Then(&freightv1.Booked{PriceCents: 100})
}
