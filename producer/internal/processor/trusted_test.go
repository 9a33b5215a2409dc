package processor

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// plainClient writes records as an ordinary Kafka client does, and reads their outcomes.
type plainClient struct {
	env    *testEnv
	client *kgo.Client
}

// startTrusting starts a processor with keys and with a value of the setting principal.trusted_topics.
func startTrusting(l *testEnv, trustedTopics string, change func(*Config)) plainClient {
	trusted, err := signature.ParseTrustedTopics(trustedTopics)
	require.NoError(l.t, err)

	l.startProcessor(func(c *Config) {
		c.Principals = keyring(l.t, secret.GenerateText("system"))
		c.Trusted = trusted
		change(c)
	})
	client, err := kgo.NewClient(slices.Concat(l.kafka, []kgo.Opt{
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ConsumeTopics(accountTopics.Outcomes), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	})...)
	require.NoError(l.t, err)
	l.t.Cleanup(client.Close)
	return plainClient{env: l, client: client}
}

// deposit returns an unsigned deposit for partition 0. Each header has the form "name=value", and overrides ce_type if
// it has that name.
func deposit(key string, headers ...string) *kgo.Record {
	rec := &kgo.Record{Topic: accountTopics.Commands, Key: []byte(key), Value: amount(1)}
	for _, header := range append([]string{"ce_type=account.v1.deposit"}, headers...) {
		name, value, _ := strings.Cut(header, "=")
		rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}

	return rec
}

func (c plainClient) do(t *testing.T, rec *kgo.Record) wire.Outcome {
	t.Helper()
	ctx := c.env.context(30 * time.Second)
	require.NoError(t, c.client.ProduceSync(ctx, rec).FirstErr())

	records := c.client.PollRecords(ctx, 1).Records()
	require.Len(t, records, 1, "outcomes")
	outcome, err := record.ParseOutcome(records[0], "account", nil)
	require.NoError(t, err)
	return outcome
}

// allowClerks permits everything to the role "clerk", and nothing to others.
func allowClerks(request *AuthorizationRequest) Decision {
	return Decision{Allowed: request.Principal.Has("clerk")}
}

func TestTrustedTopic(t *testing.T) {
	l := newTestEnv(t, 1)
	l.typ.Tenanted = true
	l.typ.Commands = append(l.typ.Commands, aggregates.Command{Type: "account.v1.withdraw", Name: "withdraw"})
	client := startTrusting(l, "account;service=billing;roles=clerk;tenant=acme *;service=other", func(c *Config) {
		c.Authorize = &fakeAuthorizer{decide: allowClerks}
	})

	t.Run("an unsigned record belongs to the service", func(t *testing.T) {
		outcome := client.do(t, deposit("acme/alice", "ce_id=c-1"))
		require.Equal(t, event.Accepted, outcome.Kind, outcome.Message)
		require.Equal(t, "service:billing", outcome.Principal)
		require.Equal(t, "acme/billing", outcome.Service)

		require.True(t, client.do(t, deposit("acme/alice", "ce_id=c-1")).Replayed, "a repetition is recognized")
	})

	t.Run("a record with the header cqrs-auth does not", func(t *testing.T) {
		for _, auth := range []string{
			"", "anonymous", "user:ada", "service:billing",
			"v1;service-key=billing-1;signed=1;expires=2;mac=AAAA",
			"v1;key=system;user=ada;roles=clerk;session=;expires=9790000000000000;mac=" + strings.Repeat("A", 43),
		} {
			outcome := client.do(t, deposit("acme/alice", "cqrs-auth="+auth))
			require.Contains(t, []event.Kind{event.Denied, event.Invalid}, outcome.Kind, auth)
			require.Empty(t, outcome.Principal, auth)
			require.Empty(t, outcome.Service, auth)
		}
	})

	t.Run("the service is told when it claims too much", func(t *testing.T) {
		for want, rec := range map[string]*kgo.Record{
			"tenant=globex":           deposit("globex/alice"),
			"an internal command":     deposit("acme/alice", "ce_type=account.v1.withdraw"),
			"remove cqrs-variant":     deposit("acme/alice", "cqrs-variant=checkout=v2"),
			"remove cqrs-origin":      deposit("acme/alice", "cqrs-origin=account/a/1"),
			"remove cqrs-deadline":    deposit("acme/alice", "cqrs-deadline=payUntil"),
			"remove cqrs-prepared":    deposit("acme/alice", "cqrs-prepared=price"),
			"remove cqrs-cause":       deposit("acme/alice", "cqrs-cause=purchases;account/0@0;0;1"),
			"remove cqrs-reactions":   deposit("acme/alice", "cqrs-reactions=1"),
			"remove cqrs-after":       deposit("acme/alice", "cqrs-after=2026-01-01T00:00:00Z"),
			"remove cqrs-source-time": deposit("acme/alice", "cqrs-source-time=2026-01-01T00:00:00Z"),
			"remove cqrs-read-again":  deposit("acme/alice", "cqrs-read-again=true"),
		} {
			outcome := client.do(t, rec)
			require.Equal(t, event.Denied, outcome.Kind, want)
			require.Contains(t, outcome.Message, want)
			require.Equal(t, "acme/billing", outcome.Service, want)
			require.Contains(t, outcome.Principal, "billing", want)
		}

		require.True(t, client.do(t, deposit("globex/alice")).TenantUnverified, "the other tenant does not see it")
		require.Empty(t, l.committedRecords(accountTopics.DeadLetters))
	})

	t.Run("the key must name a tenant", func(t *testing.T) {
		require.Contains(t, client.do(t, deposit("alice")).Message, "key must be TENANT/alice")
	})
}

// The publisher that the application itself uses has no signature for an anonymous HTTP request.
func TestTheApplicationGainsNothingFromATrustedTopic(t *testing.T) {
	l := newTestEnv(t, 1)
	startTrusting(l, "*;service=billing;roles=clerk", func(c *Config) {
		c.Authorize = &fakeAuthorizer{decide: allowClerks}
	})

	outcome := l.do(l.publisher(), command("alice", "deposit"), amount(1))
	require.Equal(t, "anonymous may not do account.v1.deposit on account/alice", outcome.Message)
	require.Empty(t, outcome.Service)
}

func TestWithoutPoliciesATrustedTopicOnlyNamesTheSender(t *testing.T) {
	l := newTestEnv(t, 1)
	l.typ.Tenanted = true
	variants := make(chan string, 1)
	client := startTrusting(l, "account;service=billing;tenant=acme", func(c *Config) {
		c.Hooks.Variant = func(_, result string) { variants <- result }
	})

	outcome := client.do(t, deposit("globex/alice", "cqrs-variant=checkout=v2", "cqrs-origin=account/a/1"))
	require.Equal(t, event.Accepted, outcome.Kind, outcome.Message)
	require.Equal(t, "service:acme/billing", outcome.Principal)
	require.Empty(t, outcome.Origin)
	require.Equal(t, variantUnsigned, <-variants)
}

func TestADenialSaysWhatToCorrect(t *testing.T) {
	t.Parallel()
	const backdated = "ce_time=2026-01-01T00:00:00+00:00"
	forbidBackdating := func(request *AuthorizationRequest) Decision { return Decision{Allowed: !request.Backdated} }
	for name, tc := range map[string]struct {
		trustedTopics string
		decide        func(*AuthorizationRequest) Decision
		want          string
	}{
		"another topic":         {"visit;service=billing;roles=clerk", allowClerks, "names no service for its topic"},
		"a role is missing":     {"account;service=billing;roles=auditor", allowClerks, "the roles [auditor]"},
		"an anonymous time":     {"none", forbidBackdating, "remove the header ce_time"},
		"the time of a service": {"account;service=billing", forbidBackdating, "remove the header ce_time"},
	} {
		t.Run(name, func(t *testing.T) {
			client := startTrusting(newTestEnv(t, 1), tc.trustedTopics, func(c *Config) {
				c.Authorize = &fakeAuthorizer{decide: tc.decide}
			})

			outcome := client.do(t, deposit("alice", backdated))
			require.Equal(t, event.Denied, outcome.Kind)
			require.Contains(t, outcome.Message, tc.want)
		})
	}
}

// logLines sends each line of a log to a channel.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "was refused") {
		l <- string(line)
	}

	return len(line), nil
}

func TestAnInvalidRecordSaysWhatToCorrect(t *testing.T) {
	const partitions = 2
	logged := make(logLines, 100)
	client := startTrusting(newTestEnv(t, partitions), "account;service=billing", func(c *Config) {
		c.Logger = slog.New(slog.NewTextHandler(logged, nil))
	})
	send := func(t *testing.T, rec *kgo.Record) wire.Outcome {
		rec.Partition = (rec.Partition + topology.PartitionOf(string(rec.Key), partitions)) % partitions
		return client.do(t, rec)
	}
	withValue := func(value []byte, headers ...string) *kgo.Record {
		rec := deposit("alice", headers...)
		rec.Value = value
		return rec
	}
	misplaced := deposit("alice")
	misplaced.Partition = 1
	require.Equal(t, event.Accepted, send(t, deposit("alice", "ce_id=c-1", "ce_time=2026-01-01T00:00:00Z")).Kind)

	for want, rec := range map[string]*kgo.Record{
		"murmur2 partitioner":       misplaced,
		"the record has no key":     deposit(""),
		"correct the record's key":  deposit(`"alice"`),
		"ce_type is missing":        deposit("alice", "ce_type="),
		"one of account.v1.deposit": deposit("alice", "ce_type=Deposit"),
		"the value is null":         withValue(nil),
		"send it in binary mode":    withValue([]byte(`{"specversion":"1.0"}`), "ce_type="),
		"Confluent's wire format":   withValue([]byte("\x00\x00\x00\x00\x07{}")),
		"must be a JSON object":     withValue([]byte("\x08\x01")),
		"must be named ce_time":     deposit("alice", "ce-time=2026-01-01T00:00:01Z"),
		"and its header ce_time":    deposit("alice", "ce_id=c-1", "ce_time=2026-01-01T00:00:01Z"),
	} {
		t.Run(want, func(t *testing.T) {
			outcome := send(t, rec)
			require.Equal(t, event.Invalid, outcome.Kind)
			require.Contains(t, outcome.Message, want)
			require.Equal(t, "billing", outcome.Service, "the service gets a reply")
			select {
			case line := <-logged:
				require.Contains(t, line, want)
			case <-time.After(30 * time.Second):
				t.Fatal("the refusal was not logged")
			}
		})
	}
}

func TestLogLimiter(t *testing.T) {
	t.Parallel()
	var limiter logLimiter
	now := time.Now()
	for i := range linesPerMinute + 3 {
		_, isAllowed := limiter.allow("a", now)
		require.Equal(t, i < linesPerMinute, isAllowed, "line %d", i)
	}

	_, isAllowed := limiter.allow("b", now)
	require.True(t, isAllowed, "another kind of line")

	omitted, isAllowed := limiter.allow("a", now.Add(time.Minute))
	require.True(t, isAllowed, "a minute later")
	require.Equal(t, 3, omitted)
}

// A restored log has commands whose default IDs name offsets that new records will get.
func TestRecordWithoutAnIDIsNeverARepetition(t *testing.T) {
	client := startTrusting(newTestEnv(t, 1), "*;service=billing", func(*Config) {})
	first := client.do(t, deposit("a", "ce_id=0-1"))
	second := client.do(t, deposit("a"))

	require.Equal(t, first.CommandID, second.CommandID)
	require.False(t, second.Replayed, "the second deposit was taken for a repetition")
	require.Equal(t, first.Version+1, second.Version)
}
