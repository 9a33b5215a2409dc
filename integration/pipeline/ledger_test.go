//go:build integration || full

package pipeline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// This file computes the index of events from the log without the code of the index.

// ledgerEntry is a document of the index of events, with its metadata.
type ledgerEntry struct {
	Owner    string    `json:"owner"`
	At       time.Time `json:"at"`
	Name     string    `json:"name"`
	Country  string    `json:"country,omitempty"`
	Guest    string    `json:"guest,omitempty"`
	Price    int64     `json:"price,omitempty"`
	Metadata struct {
		ID     event.StreamID `json:"id"`
		Tenant string         `json:"tenant"`
		Stream string         `json:"stream"`
	} `json:"cqrsflow"`
}

// ledgerEntries calls visit with the ID and the JSON of each document of an event.
func ledgerEntries(e *event.Envelope, visit func(id string, document []byte)) error {
	entry := ledgerEntry{Owner: e.Tenant, At: e.Time}
	entry.Metadata.ID = e.Stream
	entry.Metadata.Tenant = e.Tenant
	entry.Metadata.Stream = e.Address().String()

	count := 0
	switch e.Type {
	case "hotel.v1.Booked":
		var booked hotelv1.Booked
		if err := proto.Unmarshal(e.Data, &booked); err != nil {
			return err
		}

		entry.Guest = booked.GetGuestId()
		entry.Price = booked.GetPriceCents()
		count = int(entry.Price % 3)
	case "hotel.v1.Registered":
		var registered hotelv1.Registered
		if err := proto.Unmarshal(e.Data, &registered); err != nil {
			return err
		}

		entry.Country = registered.GetCountry()
		count = 1
	}

	for number := range count {
		document, err := json.Marshal(entry)
		if err != nil {
			return err
		}

		visit(fmt.Sprintf("%s@%d.%d", entry.Metadata.Stream, e.Version, number), document)
	}

	return nil
}

// eventSpans returns the whole of each partition of a log's events topic.
func (s system) eventSpans(ctx context.Context, client *kgo.Client, log string) (spans []partitionlog.Span, err error) {
	ends, err := kadm.NewClient(client).ListCommittedOffsets(ctx, s.Topic(log+".events"))
	ends.Each(func(end kadm.ListedOffset) {
		spans = append(spans, partitionlog.Span{Topic: end.Topic, Partition: end.Partition, To: end.Offset})
	})
	return spans, errors.Join(err, ends.Error())
}

// ledgerOfLog returns the documents that the index of events must have, by ID.
func (s system) ledgerOfLog(t *testing.T, client *kgo.Client) map[string]string {
	t.Helper()
	documents := map[string]string{}
	for _, log := range []string{"booking", "reception"} {
		spans, err := s.eventSpans(t.Context(), client, log)
		require.NoError(t, err)

		apply := func(rec *kgo.Record) error {
			var e event.Envelope
			if err := record.ParseEvent(rec, log, &record.Names{}, &e); err != nil {
				return err
			}

			if e.Type == aggregates.DeletedType {
				prefix := e.Address().String() + "@"
				maps.DeleteFunc(documents, func(id, _ string) bool { return strings.HasPrefix(id, prefix) })
			}

			return ledgerEntries(&e, func(id string, document []byte) { documents[id] = string(document) })
		}
		for _, span := range spans {
			require.NoError(t, partitionlog.Read(t.Context(), client, span, nil, apply))
		}
	}

	return documents
}

// documents returns the JSON of the documents that an index or an alias shows, by ID.
func (s system) documents(t *testing.T, index string) (map[string]string, error) {
	if _, err := s.tryElasticsearch(t, http.MethodPost, "/"+index+"/_refresh", ""); err != nil {
		return nil, err
	}

	response, err := s.tryElasticsearch(t, http.MethodGet, "/"+index+"/_search?size=10000", "")
	documents := map[string]string{}
	for _, hit := range gjson.GetBytes(response.Body, "hits.hits").Array() {
		documents[hit.Get("_id").Str] = hit.Get("_source").Raw
	}

	return documents, err
}

// awaitLedger waits until the index of events equals the function of the log, and returns its documents.
func (s system) awaitLedger(t *testing.T) (documents map[string]string) {
	t.Helper()
	client := s.Kafka(t)
	poll.Eventually(t, 2*harness.Timeout, "the index of events agrees with the log", func() (err error) {
		if documents, err = s.documents(t, "~-ledger"); err != nil {
			return err
		}

		if difference := cmp.Diff(s.ledgerOfLog(t, client), documents); difference != "" {
			return fmt.Errorf("-log +index:\n%s", difference)
		}

		return nil
	})
	return documents
}
