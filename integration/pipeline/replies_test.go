//go:build integration || full

package pipeline

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/producer"
)

// Two tenants have a service "desk", of which only that of "acme" has permissions.
func TestRepliesAndRefusals(t *testing.T) {
	acmeTopic := "acme." + rand.Text()
	zenithTopic := "zenith." + rand.Text()
	s := newSystem(t, "CQRSFLOW_POLICY_MODE=enforce",
		"CQRSFLOW_PRINCIPAL_SERVICE_KEYS="+keyOf("acme")+";service=desk;tenant=acme;roles=admin "+
			keyOf("zenith")+";service=desk;tenant=zenith",
		"CQRSFLOW_REPLIES_TOPICS=acme/desk="+acmeTopic+",zenith/desk="+zenithTopic)
	require.NoError(t, foreigntopic.CreateForDevelopment(t.Context(), s.Kafka(t), acmeTopic, 1))
	s.Serve(t, allRoles).AwaitReady(t)

	ctx, cancel := context.WithTimeout(t.Context(), 3*harness.Timeout)
	defer cancel()
	connect := func(key, replyTopic string) *producer.Publisher {
		publisher, err := producer.NewPublisher(ctx, producer.PublisherConfig{
			Kafka:      []kgo.Opt{kgo.SeedBrokers(s.Brokers)},
			Prefix:     s.Prefix,
			Aggregates: []string{"booking"},
			ServiceKey: key,
			ReplyTopic: replyTopic,
		})
		require.NoError(t, err)
		t.Cleanup(publisher.Close)
		return publisher
	}
	book := &hotelv1.Book{GuestId: "ada", PriceCents: 5}
	publish := func(key, tenant string, id event.StreamID) {
		_, err := producer.Publish(principal.WithTenant(ctx, tenant), connect(key, ""), hotel.Bookings, id, book)
		require.NoError(t, err)
	}
	s.Do(t, http.MethodPost, "/v1/bookings/denied/book", "{}", "Cqrs-Tenant: zenith")
	publish(keyOf("zenith"), "zenith", "denied")
	publish(keyOf("zenith"), "acme", "forged")
	publish(strings.Replace(keyOf("guess"), "guess", "acme", 1), "acme", "forged")
	publish("", "acme", "forged")

	t.Run("a publisher gets its outcomes although the topic of another is missing", func(t *testing.T) {
		client, err := producer.NewClient(connect(keyOf("acme"), acmeTopic), hotel.Bookings)
		require.NoError(t, err)
		ctx := principal.WithTenant(ctx, "acme")

		_, err = client.Do(ctx, "b", book, producer.WithID("1"), producer.IfVersion(7))
		require.ErrorContains(t, err, "version_conflict")
		accepted, err := client.Do(ctx, "b", book, producer.WithID("1"))
		require.NoError(t, err)
		assert.EqualValues(t, 1, accepted.Version)
		assert.Nil(t, accepted.State)
		assert.Contains(t, s.get(t, "/v1/stays", "Cqrs-After: "+accepted.Position.String()).String(), "acme/b")
		repeated, err := client.Do(ctx, "b", book, producer.WithID("1"))
		require.NoError(t, err)
		assert.True(t, repeated.Replayed)

		_, _, err = client.Await(ctx, "b", book, []string{"hotel.v1.Booked"})
		assert.ErrorIs(t, err, event.ErrConfig)
	})

	t.Run("a missing topic is reported, and delays no erasure", func(t *testing.T) {
		assert.Contains(t, s.CLI(t, "doctor", "--roles", "project").Stdout, zenithTopic+" does not exist")
		s.register(t, "ada", "lovelace", "uk")
		s.Must(t, "personal-data", "erase", "ada", "--tenant", "acme", "--yes", "--wait", "50s")
	})

	t.Run("each topic has only the replies of its service, also after a rebuild", func(t *testing.T) {
		require.NoError(t, foreigntopic.CreateForDevelopment(ctx, s.Kafka(t), zenithTopic, 1))
		s.Must(t, "projection", "rebuild", "--all")

		assert.Equal(t, []string{"acme/b accepted 1", "acme/b conflict 0"}, s.replies(t, acmeTopic))
		assert.Equal(t, []string{"acme/forged denied 0", "zenith/denied denied 0"}, s.replies(t, zenithTopic))
	})

	t.Run("an unverified command is not listed under the tenant that it claims", func(t *testing.T) {
		all := s.awaitOutput(t, "version_conflict", "refusals")
		assert.Equal(t, 3, strings.Count(all, "booking/forged (claims the tenant acme)"), all)
		assert.Contains(t, all, "zenith/booking/denied")

		assert.Equal(t, `["b"]`, s.refused(t, "--tenant", "acme"))
		assert.NotContains(t, s.get(t, "/v1/bookings/forged/commands").String(), "commandId")
	})

	t.Run("filters and pages", func(t *testing.T) {
		assert.Equal(t, `["denied"]`, s.refused(t, "--sender", "service:desk", "--code", "permission_denied"))
		assert.Equal(t, `["b"]`, s.refused(t, "acme/booking/b", "--since", "1h"))
		assert.Equal(t, `[]`, s.refused(t, "--to", "2020-01-01T00:00:00Z"))

		var first, second api.RefusalList
		s.Do(t, http.MethodGet, "/v1/refusals?limit=3", "").Decode(t, &first)
		s.Do(t, http.MethodGet, "/v1/refusals?limit=3&cursor="+first.Cursor, "").Decode(t, &second)
		assert.Equal(t, "principal_invalid 2", fmt.Sprint(first.Groups[0].Code, " ", first.Groups[0].Count))
		assert.Len(t, second.Items, 2)
		assert.Empty(t, second.Cursor)
		assert.Equal(t, http.StatusBadRequest, s.Do(t, http.MethodGet, "/v1/refusals?cursor=x", "").Status)
	})

	t.Run("the refused commands of a reactor can be found", func(t *testing.T) {
		s.send(t, "profiles/p/link", `{"guestId": "echo"}`)

		s.awaitOutput(t, "rejected with the code empty", "jobs", "list", "--consumer", "echo")
		s.awaitOutput(t, "nobody", "refusals", "--sender", "reactor:echo")
		assert.Equal(t, `["nobody"]`, s.refused(t, "--sender", "reactor:echo"))
		assert.Contains(t, s.CLI(t, "stream", "show", "profile/nobody").Stderr, "with empty: the text is empty")
	})
}

// refused returns the streams of the refused commands, as JSON.
func (s system) refused(t *testing.T, flags ...string) string {
	t.Helper()
	return gjson.Get(s.Must(t, append([]string{"refusals", "--json"}, flags...)...).Stdout, "items.#.stream").Raw
}

// replies returns the key, the outcome and the version of the replies in a topic, without duplicates.
func (s system) replies(t *testing.T, topic string) (all []string) {
	t.Helper()
	client := s.Kafka(t)
	span, err := partitionlog.Whole(t.Context(), kadm.NewClient(client), topic, 0)
	require.NoError(t, err)
	require.NoError(t, partitionlog.Read(t.Context(), client, span, nil, func(rec *kgo.Record) error {
		reply, err := record.ParseReply(rec)
		assert.Equal(t, reply.Kind == event.Accepted, reply.Message == "", "only a refusal has a message: %+v", reply)
		if reply.Kind == event.Denied {
			want := map[event.StreamID]string{"denied": "may not do", "forged": "does not belong to the tenant"}
			assert.Contains(t, want, reply.Stream)
			assert.Contains(t, reply.Message, want[reply.Stream])
		}

		all = append(all, fmt.Sprintf("%s %s %d", rec.Key, reply.Kind, reply.Version))
		return err
	}))

	slices.Sort(all)
	return slices.Compact(all)
}
