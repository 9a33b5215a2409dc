package serde

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/cqrsflow/cqrsflow/event"
)

// textCodec has a JSON Schema. Its decoder returns the writer's schema instead of the body.
type textCodec struct{ text string }

func (*textCodec) Type() sr.SchemaType { return sr.TypeJSON }

func (c *textCodec) Text() (string, error) { return c.text, nil }

func (*textCodec) Encode(any) ([]byte, error) { return nil, nil }

func (c *textCodec) Match(registered Schema) ([]byte, error) {
	if registered.Text != c.text {
		return nil, fmt.Errorf("it is %s", registered.Text)
	}

	return nil, nil
}

func (*textCodec) Decoder(writer Schema) (Decoder, error) {
	return func(_ []byte, target any) error {
		*target.(*Schema) = writer
		return nil
	}, nil
}

var codec = &textCodec{text: `{"title":"own"}`}

func newRegistry(t *testing.T, options ...srfake.Option) *srfake.Registry {
	server := srfake.New(options...)
	t.Cleanup(server.Close)
	return server
}

func newClient(t *testing.T, cfg Config) *Client {
	client, err := NewClient(cfg)
	require.NoError(t, err)
	return client
}

func respond(server *srfake.Registry, status int, body string) {
	server.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
		return true
	})
}

func jsonSchema(text string, references ...sr.SchemaReference) sr.Schema {
	return sr.Schema{Schema: text, Type: sr.TypeJSON, References: references}
}

func framingOf(id uint32) []byte { return binary.BigEndian.AppendUint32([]byte{0}, id) }

func decodeID(ctx context.Context, client *Client, id uint32) (writer Schema, err error) {
	err = client.Decode(ctx, codec, &kgo.Record{Value: framingOf(id)}, &writer)
	return writer, err
}

func requireWaits(t *testing.T, err error) {
	t.Helper()
	require.ErrorIs(t, err, event.ErrUnavailable)
	require.NotErrorIs(t, err, event.ErrMalformed)
}

func TestAFailedRequestNeverCausesADeadLetter(t *testing.T) {
	for _, tc := range []struct {
		status     int
		body, want string
	}{
		{401, `{"error_code": 40101}`, "check foreign_registry.username"},
		{403, `{"error_code": 40301}`, "check foreign_registry.username"},
		{404, `<html>Not Found</html>`, "check foreign_registry.url"},
		{404, `{"error_code": 404}`, "check foreign_registry.url"},
		{429, ``, "status 429"},
		{500, `{"error_code": 50001, "message": "the store has failed"}`, "the store has failed"},
		{503, `{"error_code": 40403}`, "status 503"},
		{200, `<html>Log in</html>`, "unable to decode"},
		{200, `{}`, "contains no schema"},
	} {
		t.Run(fmt.Sprint(tc.status, tc.body), func(t *testing.T) {
			server := newRegistry(t)
			server.SeedSchema("s", 1, 1, jsonSchema(`{}`))
			client := newClient(t, Config{Section: "foreign_registry", URL: server.URL()})
			respond(server, tc.status, tc.body)

			_, err := decodeID(t.Context(), client, 1)
			requireWaits(t, err)
			require.ErrorContains(t, err, tc.want)

			server.ClearInterceptors()
			_, err = decodeID(t.Context(), client, 1)
			require.NoError(t, err, "the failure is not cached")
		})
	}

	t.Run("no connection", func(t *testing.T) {
		server := newRegistry(t)
		client := newClient(t, Config{Section: "foreign_registry", URL: server.URL()})
		server.Close()
		_, err := decodeID(t.Context(), client, 1)
		requireWaits(t, err)
	})

	t.Run("timeout", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		_, err := decodeID(ctx, newClient(t, Config{Section: "foreign_registry", URL: newRegistry(t).URL()}), 1)
		requireWaits(t, err)
	})

	t.Run("no URL", func(t *testing.T) {
		_, err := decodeID(t.Context(), newClient(t, Config{}), 1)
		requireWaits(t, err)
		require.ErrorContains(t, err, "set foreign_registry.url")
	})
}

func TestCredentials(t *testing.T) {
	server := newRegistry(t, srfake.WithAuth("Basic YWRhOmh1bnRlcjI="))
	server.SeedSchema("s", 1, 1, jsonSchema(`{}`))

	_, err := decodeID(t.Context(), newClient(t,
		Config{Section: "foreign_registry", URL: server.URL(), Username: "ada", Password: "hunter2"}), 1)
	require.NoError(t, err)

	_, err = decodeID(t.Context(), newClient(t,
		Config{Section: "foreign_registry", URL: server.URL(), Username: "ada", Password: "hunter3"}), 1)
	requireWaits(t, err)
	require.NotContains(t, err.Error(), "hunter")

	_, err = NewClient(Config{Section: "foreign_registry", URL: "http://ada:hunter2@registry"})
	require.ErrorIs(t, err, event.ErrConfig)
	require.NotContains(t, err.Error(), "hunter")
}

func TestOnlyKnownSchemasAreCached(t *testing.T) {
	server := newRegistry(t)
	client := newClient(t, Config{Section: "foreign_registry", URL: server.URL()})
	_, err := decodeID(t.Context(), client, 1)
	require.ErrorIs(t, err, event.ErrMalformed)
	require.NotErrorIs(t, err, event.ErrUnavailable)

	server.SeedSchema("s", 1, 1, jsonSchema(`{}`))
	_, err = decodeID(t.Context(), client, 1)
	require.NoError(t, err, "the retry of a dead letter asks the registry again")

	server.Close()
	_, err = decodeID(t.Context(), client, 1)
	require.NoError(t, err, "a known schema needs no registry")
}

func TestTheCacheIsBounded(t *testing.T) {
	server := newRegistry(t)
	server.SeedSchema("s", 1, 1, jsonSchema(`{}`))
	client := newClient(t, Config{Section: "foreign_registry", URL: server.URL()})
	for i := range maxDecoders {
		client.decoders[decoderKey{writer: schemaID{number: i}}] = compiledDecoder{}
	}

	_, err := decodeID(t.Context(), client, 1)
	require.NoError(t, err)
	require.Len(t, client.decoders, maxDecoders)
}

func TestAWrongFramingNeedsNoRegistry(t *testing.T) {
	client := newClient(t, Config{})
	for name, record := range map[string]*kgo.Record{
		"tombstone":    {},
		"empty":        {Value: []byte{}},
		"plain JSON":   {Value: []byte(`{"a": 1}`)},
		"short ID":     {Value: []byte{0, 0, 1}},
		"negative ID":  {Value: framingOf(1 << 31)},
		"short header": {Value: framingOf(1), Headers: []kgo.RecordHeader{{Key: schemaHeader, Value: []byte{1}}}},
	} {
		t.Run(name, func(t *testing.T) {
			require.ErrorIs(t, client.Decode(t.Context(), codec, record, new(Schema)), event.ErrMalformed)
		})
	}
}

func TestAHeaderNamesASchemaByItsGUID(t *testing.T) {
	server := newRegistry(t)
	server.SeedSchema("s", 1, 1, jsonSchema(codec.text))
	registered, _ := server.GetSchema("s", 1)
	header, err := new(sr.ConfluentHeader).AppendEncodeGUID(nil, registered.GUID, nil)
	require.NoError(t, err)

	var writer Schema
	record := &kgo.Record{Value: []byte{}, Headers: []kgo.RecordHeader{{Key: schemaHeader, Value: header}}}
	require.NoError(t, newClient(t, Config{Section: "foreign_registry", URL: server.URL()}).Decode(t.Context(), codec,
		record, &writer))
	require.Equal(t, codec.text, writer.Text)
}

func TestTheLastHeaderNamesTheSchema(t *testing.T) {
	t.Parallel()
	server := newRegistry(t)
	server.SeedSchema("s", 1, 1, jsonSchema(`"forwarded"`))
	server.SeedSchema("s", 2, 2, jsonSchema(`"own"`))
	record := &kgo.Record{Value: []byte{}, Headers: []kgo.RecordHeader{
		{Key: schemaHeader, Value: framingOf(1)}, {Key: schemaHeader, Value: framingOf(2)},
	}}

	var writer Schema
	require.NoError(t, newClient(t, Config{Section: "foreign_registry", URL: server.URL()}).Decode(t.Context(), codec,
		record, &writer))
	require.Equal(t, `"own"`, writer.Text)
}

func TestContexts(t *testing.T) {
	t.Parallel()
	money := sr.SchemaReference{Name: "money", Subject: "money", Version: 1}
	server := newRegistry(t)
	server.SeedSchema("orders-value", 1, 1, jsonSchema(`"order"`))
	server.SeedSchema("money", 1, 2, jsonSchema(`"euros"`))
	server.SeedSchema(":.bank:money", 1, 2, jsonSchema(`"cents"`))
	server.SeedSchema(":.bank:payments-value", 1, 1, jsonSchema(`"payment"`, money))
	client := newClient(t, Config{Section: "foreign_registry", URL: server.URL()})
	writerIn := func(topic string) (writer Schema) {
		require.NoError(t, client.Decode(t.Context(), codec, &kgo.Record{Topic: topic, Value: framingOf(1)}, &writer))
		return writer
	}

	require.Equal(t, `"order"`, writerIn("orders").Text)
	require.Equal(t, `"payment"`, writerIn("payments").Text, "the same ID has another schema in this topic's context")
	require.Equal(t, []Reference{{"money", `"cents"`}}, writerIn("payments").References)
}

func TestASchemaOfAnotherSubjectIsFound(t *testing.T) {
	t.Parallel()
	server := newRegistry(t)
	server.SeedSchema("shop.Order", 1, 1, jsonSchema(`{}`))
	server.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		hasSubject := r.URL.Query().Has("subject")
		if hasSubject {
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, `{"error_code": 40403}`)
		}

		return hasSubject
	})

	_, err := decodeID(t.Context(), newClient(t, Config{Section: "foreign_registry", URL: server.URL()}), 1)
	require.NoError(t, err)
}

func TestReferences(t *testing.T) {
	to := func(name string) sr.SchemaReference { return sr.SchemaReference{Name: name, Subject: name, Version: 1} }
	server := newRegistry(t)
	server.SeedSchema("a", 1, 1, jsonSchema(`"a"`))
	server.SeedSchema("b", 1, 2, jsonSchema(`"b"`, to("a")))
	server.SeedSchema("c", 1, 3, jsonSchema(`"c"`, to("b"), to("a")))

	t.Run("each comes once, after those that it needs", func(t *testing.T) {
		writer, err := decodeID(t.Context(), newClient(t, Config{Section: "foreign_registry", URL: server.URL()}), 3)
		require.NoError(t, err)
		require.Equal(t, []Reference{{"a", `"a"`}, {"b", `"b"`}}, writer.References)
	})

	t.Run("a record waits while one cannot be fetched", func(t *testing.T) {
		server.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			isReference := r.URL.Path == "/subjects/a/versions/1"
			if isReference {
				w.WriteHeader(http.StatusForbidden)
			}

			return isReference
		})
		_, err := decodeID(t.Context(), newClient(t, Config{Section: "foreign_registry", URL: server.URL()}), 3)
		requireWaits(t, err)
	})
}

// onWrite lets handle respond to all requests that can change the registry.
func onWrite(server *srfake.Registry, handle func(http.ResponseWriter)) {
	server.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodGet {
			handle(w)
		}

		return r.Method != http.MethodGet
	})
}

func TestFraming(t *testing.T) {
	t.Run("by default, the registry is only read", func(t *testing.T) {
		server := newRegistry(t)
		var writes atomic.Int32
		onWrite(server, func(http.ResponseWriter) { writes.Add(1) })
		client := newClient(t, Config{Section: "foreign_registry", URL: server.URL()})

		_, err := client.Framing(t.Context(), codec, "s")
		require.ErrorContains(t, err, "register the schema, or set foreign_registry.register")

		server.SeedSchema("s", 1, 7, jsonSchema(codec.text))
		server.SeedSchema("s", 2, 8, jsonSchema(`{}`))
		framing, err := client.Framing(t.Context(), codec, "s")
		require.NoError(t, err)
		require.Equal(t, framingOf(7), framing)
		require.Zero(t, writes.Load())
	})

	t.Run("the error says how the newest version differs", func(t *testing.T) {
		server := newRegistry(t)
		server.SeedSchema("s", 1, 7, jsonSchema(`"old"`))
		server.SeedSchema("s", 2, 8, jsonSchema(`"new"`))
		_, err := newClient(t, Config{Section: "foreign_registry", URL: server.URL()}).Framing(t.Context(), codec, "s")
		require.ErrorContains(t, err, `differs in version 2: it is "new"`)
	})

	t.Run("a schema is registered if that is permitted, and then needs no registry", func(t *testing.T) {
		server := newRegistry(t)
		client := newClient(t, Config{Section: "foreign_registry", URL: server.URL(), Register: true})
		_, err := client.Framing(t.Context(), codec, "s")
		require.NoError(t, err)

		registered, exists := server.GetSchema("s", 1)
		require.True(t, exists)

		server.Close()
		framing, err := client.Framing(t.Context(), codec, "s")
		require.NoError(t, err)
		require.Equal(t, framingOf(uint32(registered.ID)), framing)
	})

	t.Run("an incompatible schema is explained", func(t *testing.T) {
		server := newRegistry(t)
		onWrite(server, func(w http.ResponseWriter) { w.WriteHeader(http.StatusConflict) })
		_, err := newClient(t, Config{
			Section: "foreign_registry", URL: server.URL(),
			Register: true,
		}).Framing(t.Context(), codec, "s")
		require.ErrorContains(t, err, "not compatible with the subject s")
	})
}
