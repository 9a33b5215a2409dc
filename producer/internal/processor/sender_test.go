package processor

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestAKnownSenderCanMatchEveryReply(t *testing.T) {
	l := newTestEnv(t, 1)
	keyText := secret.GenerateText("shipping-1")
	key, err := signature.ParseServiceKey(keyText)
	require.NoError(t, err)
	services, err := signature.ParseServices(keyText+";service=shipping;roles=clerk", nil)
	require.NoError(t, err)
	client := startTrusting(l, "account;service=billing;roles=clerk", func(c *Config) {
		c.Authorize = &fakeAuthorizer{decide: allowClerks}
		c.Services = services
	})
	signedDeposit := func(id string, headers ...string) *kgo.Record {
		cmd := wire.Command{ID: id, Type: "account.v1.deposit", Aggregate: "account", Stream: "alice"}
		require.NoError(t, key.Sign("", &cmd, record.JSON, amount(1)))
		return deposit("alice", append(headers, "ce_id="+id, "cqrs-auth="+cmd.Auth)...)
	}

	t.Run("the ID is invalid", func(t *testing.T) {
		id := strings.Repeat("0123456789ab", 6)
		for service, rec := range map[string]*kgo.Record{
			"billing": deposit("alice", "ce_id="+id), "shipping": signedDeposit(id),
		} {
			outcome := client.do(t, rec)
			assert.Equal(t, wire.CodeMalformed, outcome.Code, service)
			assert.Equal(t, id, outcome.CommandID, service)
			assert.Equal(t, service, outcome.Service)
		}
	})

	t.Run("the command has the headers of an event", func(t *testing.T) {
		require.Equal(t, event.Accepted, client.do(t, deposit("alice")).Kind)
		rec := deposit("alice", "ce_id=c-2")
		for _, header := range l.committedRecords(accountTopics.Events)[0].Headers {
			if header.Key != "ce_id" && header.Key != "ce_type" {
				rec.Headers = append(rec.Headers, header)
			}
		}

		outcome := client.do(t, rec)
		assert.Equal(t, event.Denied, outcome.Kind)
		assert.Equal(t, "billing", outcome.Service)
		assert.Equal(t, "c-2", outcome.CommandID)
		assert.Contains(t, outcome.Message,
			"remove ce_time, ce_recordedtime, ce_streamversion, ce_commandoffset, ce_lastofcommand, cqrs-auth ")
	})

	t.Run("a signed command has the headers of an event that a reactor has caused", func(t *testing.T) {
		outcome := client.do(t, signedDeposit("c-3",
			"ce_streamversion=1", "ce_commandoffset=0", "cqrs-reactions=1", "cqrs-origin=account/a/1"))
		assert.Equal(t, event.Denied, outcome.Kind)
		assert.Equal(t, "shipping", outcome.Service)
		assert.Contains(t, outcome.Message, "remove ce_streamversion, ce_commandoffset, cqrs-reactions, cqrs-origin ")
	})
}
