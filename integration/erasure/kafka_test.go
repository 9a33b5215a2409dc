//go:build full

package erasure_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// findInKafka searches the keys, values and headers of all records in the system's topics and in Kafka's own.
func (s *system) findInKafka(t *testing.T, texts []string) (findings []finding) {
	isWanted := func(topic string) bool {
		return strings.HasPrefix(topic, s.Prefix) || strings.HasPrefix(topic, "__")
	}
	contents := map[string][]byte{}
	for _, r := range s.readTopics(t, isWanted) {
		parts := [][]byte{r.Key, r.Value}
		for _, header := range r.Headers {
			parts = append(parts, []byte(header.Key), header.Value)
		}

		contents[r.Topic] = append(contents[r.Topic], bytes.Join(parts, []byte("\n"))...)
	}

	for topic, content := range contents {
		kind := topic[strings.LastIndex(topic, ".")+1:] // a receipt can list commands, outcomes and snapshots
		findings = append(findings, findIn(content, texts, topic, place{name: kind})...)
	}

	return findings
}

// transactionState is the state of the transaction that has written a record.
type transactionState int

const (
	open transactionState = iota // also for a record without a transaction
	aborted
	committed
)

type record struct {
	*kgo.Record
	transaction transactionState
}

func (r record) header(key string) string {
	for _, header := range r.Headers {
		if header.Key == key {
			return string(header.Value)
		}
	}

	return ""
}

func (r record) tenant() string {
	tenant, _, _ := strings.Cut(string(r.Key), "/")
	return tenant
}

// events returns the records of all events topics.
func (s *system) events(t *testing.T) []record {
	return s.readTopics(t, func(topic string) bool {
		return strings.HasPrefix(topic, s.Prefix) && strings.HasSuffix(topic, ".events")
	})
}

// readTopics returns all records of the wanted topics, including those of open and aborted transactions.
func (s *system) readTopics(t *testing.T, isWanted func(topic string) bool) []record {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	client := s.Kafka(t, kgo.FetchIsolationLevel(kgo.ReadUncommitted()), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(50*time.Millisecond))
	defer client.Close()

	admin := kadm.NewClient(client)
	all, err := admin.ListTopicsWithInternal(ctx)
	require.NoError(t, err)
	topics := slices.DeleteFunc(all.Names(), func(topic string) bool { return !isWanted(topic) })
	ends, err := admin.ListEndOffsets(ctx, topics...)
	require.NoError(t, err)
	require.NoError(t, ends.Error())

	unread := map[partition]int64{}
	starts := map[string]map[int32]kgo.Offset{}
	for topic, partitions := range ends {
		starts[topic] = map[int32]kgo.Offset{}
		for number, end := range partitions {
			if end.Offset > 0 {
				unread[partition{topic: topic, number: number}] = end.Offset
				starts[topic][number] = kgo.NewOffset().AtStart()
			}
		}
	}

	client.AddConsumePartitions(starts)
	var records []*kgo.Record
	for len(unread) > 0 {
		fetches := client.PollFetches(ctx)
		require.NoError(t, fetches.Err(), "unread: %v", unread)
		for _, r := range fetches.Records() {
			records = append(records, r)
			if r.Offset+1 >= unread[partitionOf(r)] {
				delete(unread, partitionOf(r))
			}
		}
	}

	return withTransactionStates(records)
}

type partition struct {
	topic  string
	number int32
}

func partitionOf(r *kgo.Record) partition { return partition{topic: r.Topic, number: r.Partition} }

// withTransactionStates returns the data records, each with the state that the next control record of its producer and
// partition gives it. See https://kafka.apache.org/documentation/#controlbatch.
func withTransactionStates(records []*kgo.Record) (result []record) {
	type writer struct {
		partition
		producerID int64
	}
	states := map[writer]transactionState{}
	for _, r := range slices.Backward(records) {
		w := writer{partition: partitionOf(r), producerID: r.ProducerID}
		switch {
		case !r.Attrs.IsControl():
			result = append(result, record{Record: r, transaction: states[w]})
		case binary.BigEndian.Uint16(r.Key[2:]) == 0:
			states[w] = aborted
		default:
			states[w] = committed
		}
	}

	return result
}

// killInTransaction kills the process while an open transaction has a guest's ciphertext, and restarts the process. It
// repeats that until a transaction is aborted, because the request to commit may already have been sent.
func (s *system) killInTransaction(t *testing.T, g guest) {
	hasCiphertext := func(state transactionState) bool {
		hasState := func(c ciphertext) bool { return c.transaction == state }
		return slices.ContainsFunc(ciphertextsOf(t, s.events(t), g), hasState)
	}

	const maxAttempts = 10
	for range maxAttempts {
		s.killWhen(t, "a transaction is open", func() bool { return hasCiphertext(open) })
		s.start(t)
		if hasCiphertext(aborted) {
			return
		}
	}

	t.Fatalf("none of %d kills has aborted a transaction", maxAttempts)
}

// countForgotten returns the number of committed Forgotten events for a guest.
func (s *system) countForgotten(t *testing.T, g guest) (count int) {
	for _, r := range s.events(t) {
		isForgotten := r.transaction == committed && r.header("ce_type") == "cqrsflow.v1.Forgotten"
		if isForgotten && r.tenant() == g.tenant && bytes.Contains(r.Value, []byte(g.id)) {
			count++
		}
	}

	return count
}
