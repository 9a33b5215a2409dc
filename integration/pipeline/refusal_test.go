//go:build integration || full

package pipeline

import (
	"context"
	"crypto/rand"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/producer"
)

// Bookings have personal data, so their replies contain only texts without values.
func TestARefusalSaysWhatToCorrect(t *testing.T) {
	topic := "desk." + rand.Text()
	s := newSystem(t, "CQRSFLOW_REPLIES_TOPICS=acme/desk="+topic,
		"CQRSFLOW_PRINCIPAL_SERVICE_KEYS="+keyOf("acme")+";service=desk;tenant=acme;roles=admin")
	require.NoError(t, foreigntopic.CreateForDevelopment(t.Context(), s.Kafka(t), topic, 1))
	process := s.Serve(t, allRoles)
	process.AwaitReady(t)

	publisher, err := producer.NewPublisher(t.Context(), producer.PublisherConfig{
		Kafka:      []kgo.Opt{kgo.SeedBrokers(s.Brokers)},
		Prefix:     s.Prefix,
		Aggregates: []string{"booking"},
		ServiceKey: keyOf("acme"),
		ReplyTopic: topic,
	})
	require.NoError(t, err)
	t.Cleanup(publisher.Close)
	client, err := producer.NewClient(publisher, hotel.Bookings)
	require.NoError(t, err)

	const want = "the command breaks the rules of its schema: anonymizeAt must be a time in the years 1 to 9999"
	ctx, cancel := context.WithTimeout(principal.WithTenant(t.Context(), "acme"), harness.Timeout)
	defer cancel()
	book := &hotelv1.Book{GuestId: "ada", AnonymizeAt: &timestamppb.Timestamp{Seconds: 1 << 50}}
	_, err = client.Do(ctx, "b", book)

	t.Run("the reply", func(t *testing.T) {
		var rejection *event.Rejection
		require.ErrorAs(t, err, &rejection)
		assert.Contains(t, rejection.Message, want)
		assert.Equal(t, 1, strings.Count(rejection.Message, "anonymizeAt"), rejection.Message)
		require.Len(t, rejection.Fields, 1)
		assert.Equal(t, "anonymizeAt", rejection.Fields[0].Field)
	})

	t.Run("refusals and the stream's commands", func(t *testing.T) {
		assert.Contains(t, s.awaitOutput(t, "invalid_command", "refusals"), want)
		assert.Contains(t, s.CLI(t, "stream", "show", "acme/booking/b").Stderr, want)
	})

	t.Run("the log", func(t *testing.T) {
		poll.Until(t, "the refusal is logged", func() bool {
			return strings.Contains(process.Stderr.String(), "invalid_command")
		})
		assert.Contains(t, process.Stderr.String(), want)
	})
}
