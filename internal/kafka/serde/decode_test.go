package serde

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/cqrsflow/cqrsflow/event"
)

func TestTheContextOfASchemaWithoutASubject(t *testing.T) {
	t.Parallel()
	payment := jsonSchema(`"payment"`, sr.SchemaReference{Name: "money", Subject: "money", Version: 1})
	newBank := func(t *testing.T) *srfake.Registry {
		server := newRegistry(t)
		server.SeedSchema("money", 1, 2, jsonSchema(`"euros"`))
		server.SeedSchema(":.bank:money", 1, 2, jsonSchema(`"cents"`))
		server.SeedSchema(":.bank:payments-value", 1, 1, payment)
		server.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			isSchema := r.URL.Path == "/schemas/ids/1"
			if isSchema {
				fmt.Fprint(w, `{"schema": "{}", "schemaType": "JSON",
					"references": [{"name": "money", "subject": "money", "version": 1}]}`)
			}

			return isSchema
		})
		return server
	}
	read := func(t *testing.T, server *srfake.Registry, record *kgo.Record) ([]Reference, error) {
		var writer Schema
		err := newClient(t, Config{Section: "foreign_registry", URL: server.URL()}).Decode(t.Context(), codec, record,
			&writer)
		return writer.References, err
	}
	byNumber := &kgo.Record{Topic: "payments", Value: framingOf(1)}
	byGUID := func(t *testing.T, server *srfake.Registry) *kgo.Record {
		registered, _ := server.GetSchema(":.bank:payments-value", 1)
		header, err := new(sr.ConfluentHeader).AppendEncodeGUID(nil, registered.GUID, nil)
		require.NoError(t, err)
		return &kgo.Record{Value: []byte{}, Headers: []kgo.RecordHeader{{Key: schemaHeader, Value: header}}}
	}

	t.Run("is found by its number", func(t *testing.T) {
		t.Parallel()
		references, err := read(t, newBank(t), byNumber)
		require.NoError(t, err)
		require.Equal(t, []Reference{{"money", `"cents"`}}, references)
	})

	t.Run("is found by its GUID", func(t *testing.T) {
		t.Parallel()
		server := newBank(t)
		references, err := read(t, server, byGUID(t, server))
		require.NoError(t, err)
		require.Equal(t, []Reference{{"money", `"cents"`}}, references)
	})

	t.Run("is not guessed if two contexts have the GUID", func(t *testing.T) {
		t.Parallel()
		server := newBank(t)
		server.SeedSchema("payments-value", 1, 3, payment)
		_, err := read(t, server, byGUID(t, server))
		require.ErrorIs(t, err, event.ErrMalformed)
		require.ErrorContains(t, err, "in 2 contexts")
	})

	t.Run("is not guessed during an outage", func(t *testing.T) {
		t.Parallel()
		server := newBank(t)
		server.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			isList := strings.HasSuffix(r.URL.Path, "/versions")
			if isList {
				w.WriteHeader(http.StatusServiceUnavailable)
			}

			return isList
		})
		_, err := read(t, server, byNumber)
		requireWaits(t, err)
	})
}
