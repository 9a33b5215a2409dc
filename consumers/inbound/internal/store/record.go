package store

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Record is a record of an inbound topic, with the state of its processing.
type Record struct {
	// ID is the number of a stored record. It grows in the order in which records were read.
	ID      int64
	TopicID [16]byte
	Kafka   *kgo.Record
	// Tenant is the tenant of the record's command, if the handler has returned one.
	Tenant string
	// Dead is true for a dead letter, and false for a waiting record.
	Dead bool
	// Reason is the error of the last attempt. It is empty if the record has only waited for earlier ones.
	Reason   string
	Attempts int
	// Since is when the record began to wait, or became a dead letter.
	Since time.Time
	// ReadAgain is true if an operator has made the inbound read the record again.
	ReadAgain bool
}

// Identity distinguishes the record from all other records. The offset is not enough, because a partition that has lost
// records gives their offsets to new ones. These have a later leader epoch or, without an election, another timestamp.
func (r *Record) Identity() string {
	return fmt.Sprintf("%x/%d/%d/%d/%d",
		r.TopicID, r.Kafka.Partition, r.Kafka.Offset, r.Kafka.LeaderEpoch, r.Kafka.Timestamp.UnixMilli())
}

// OrderKey is the same for records that are processed one after the other: those of one inbound with the same key.
type OrderKey [16]byte

// OrderKey returns the order key of a record of the named inbound. A record without a key has one of its own.
func (r *Record) OrderKey(inbound string) OrderKey {
	text := append([]byte(inbound), 0)
	if len(r.Kafka.Key) > 0 {
		text = append(append(text, 'k'), r.Kafka.Key...)
	} else {
		text = append(append(text, 'p'), r.Identity()...)
	}

	sum := sha256.Sum256(text)
	return OrderKey(sum[:len(OrderKey{})])
}

// header is the stored form of a header. Its key need not be text.
type header struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value"`
}

func headersOf(record *kgo.Record) []header {
	headers := make([]header, len(record.Headers))
	for i, h := range record.Headers {
		headers[i] = header{Key: []byte(h.Key), Value: h.Value}
	}

	return headers
}

func kafkaHeaders(headers []header) (converted []kgo.RecordHeader) {
	for _, h := range headers {
		converted = append(converted, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
	}

	return converted
}

// maxReasonBytes limits a stored error message.
const maxReasonBytes = 2 << 10

// printable makes an error message safe for PostgreSQL and for terminals. The message may quote a foreign record.
func printable(message string) string {
	if len(message) > maxReasonBytes {
		message = message[:maxReasonBytes] + "…"
	}

	return strings.Map(func(r rune) rune { // Map also replaces invalid UTF-8.
		if unicode.IsControl(r) {
			return ' '
		}

		return r
	}, message)
}

// The lists of columns that scanRecord reads. summaryColumns leaves out the value, the headers and the end of a long
// key.
const (
	stateColumns = `id, topic, topic_id, partition, "offset", leader_epoch, timestamp_ms, tenant, dead, reason,
		attempts, since, read_again`
	recordColumns  = stateColumns + `, key, value, headers`
	summaryColumns = stateColumns + `, substring(key FOR 200), NULL::bytea, '[]'`
)

func scanRecord(row pgx.CollectableRow) (Record, error) {
	r := Record{Kafka: &kgo.Record{}}
	var topicID []byte
	var timestamp int64
	var encodedHeaders string
	err := row.Scan(&r.ID, &r.Kafka.Topic, &topicID, &r.Kafka.Partition, &r.Kafka.Offset, &r.Kafka.LeaderEpoch,
		&timestamp, &r.Tenant, &r.Dead, &r.Reason, &r.Attempts, &r.Since, &r.ReadAgain,
		&r.Kafka.Key, &r.Kafka.Value, &encodedHeaders)
	if err != nil {
		return Record{}, err
	}

	var headers []header
	if err := json.Unmarshal([]byte(encodedHeaders), &headers); err != nil {
		return Record{}, fmt.Errorf("headers of record %d: %w", r.ID, err)
	}

	copy(r.TopicID[:], topicID)
	r.Kafka.Timestamp = time.UnixMilli(timestamp)
	r.Kafka.Headers = kafkaHeaders(headers)
	return r, nil
}

// Immediately is the due time of a key whose first record has not been attempted. Such keys come before all retries.
var Immediately = time.Unix(0, 0)

// maxInsertBytes is the size at which a statement takes no further records. Each connection of the pool can keep
// the arguments of an earlier statement in memory.
const maxInsertBytes = 128 << 10

// insert stores records in their order, unless they are stored already. A key that begins to wait is due at retryAt
// if its first record has been attempted, and otherwise immediately. A record without an ID gets the next
// number.
func (t tables) insert(ctx context.Context, inbound string, records []Record, retryAt time.Time) error {
	const rowBytes = 200 // the approximate size of the other columns
	first, size := 0, 0
	for i, r := range records {
		size += rowBytes + len(r.Kafka.Key) + len(r.Kafka.Value) + len(r.Reason)
		if size < maxInsertBytes && i < len(records)-1 {
			continue
		}

		if err := t.insertBatch(ctx, inbound, records[first:i+1], retryAt); err != nil {
			return err
		}

		first, size = i+1, 0
	}

	return nil
}

func (t tables) insertBatch(ctx context.Context, inbound string, records []Record, retryAt time.Time) error {
	var (
		orderKeys, topicIDs, keys, values [][]byte
		topics, headers, tenants, reasons []string
		partitions, epochs, attempts      []int32
		ids, offsets, timestamps          []int64
		dead                              []bool
		since                             []time.Time
		readAgain                         []bool
	)
	for _, r := range records {
		orderKey := r.OrderKey(inbound)
		encodedHeaders, _ := json.Marshal(headersOf(r.Kafka)) // bytes cannot fail to marshal
		ids = append(ids, r.ID)
		orderKeys = append(orderKeys, orderKey[:])
		topics = append(topics, r.Kafka.Topic)
		topicIDs = append(topicIDs, r.TopicID[:])
		partitions = append(partitions, r.Kafka.Partition)
		offsets = append(offsets, r.Kafka.Offset)
		epochs = append(epochs, r.Kafka.LeaderEpoch)
		timestamps = append(timestamps, r.Kafka.Timestamp.UnixMilli())
		keys = append(keys, r.Kafka.Key)
		values = append(values, r.Kafka.Value)
		headers = append(headers, string(encodedHeaders))
		tenants = append(tenants, r.Tenant)
		dead = append(dead, r.Dead)
		reasons = append(reasons, printable(r.Reason))
		attempts = append(attempts, int32(r.Attempts))
		since = append(since, r.Since)
		readAgain = append(readAgain, r.ReadAgain)
	}

	const columns = `order_key, topic, topic_id, partition, "offset", timestamp_ms, key, value, headers, tenant, dead,
		reason, attempts, since, leader_epoch, read_again`
	_, err := t.exec(ctx, `WITH inserted AS (
			INSERT INTO {s}.records (id, inbound, `+columns+`) OVERRIDING SYSTEM VALUE
			SELECT coalesce(nullif(id, 0), nextval('{s}.records_id_seq')), $1, `+columns+`
			FROM unnest($4::bytea[], $5::text[], $6::bytea[], $7::integer[], $8::bigint[], $9::bigint[], $10::bytea[],
				$11::bytea[], $12::text[], $13::text[], $14::boolean[], $15::text[], $16::integer[], $17::timestamptz[],
				$18::integer[], $19::boolean[], $20::bigint[]) WITH ORDINALITY AS given (`+columns+`, id, number)
			ORDER BY number
			ON CONFLICT ("offset", partition, topic_id, inbound, leader_epoch, timestamp_ms) DO NOTHING
			RETURNING id, order_key, dead, attempts
		)
		INSERT INTO {s}.waiting_keys (order_key, inbound, due_at)
		SELECT DISTINCT ON (order_key) order_key, $1, CASE WHEN attempts > 0 THEN $2::timestamptz ELSE $3 END
		FROM inserted WHERE NOT dead ORDER BY order_key, id
		ON CONFLICT DO NOTHING`,
		inbound, retryAt, Immediately, orderKeys, topics, topicIDs, partitions, offsets, timestamps, keys, values,
		headers, tenants, dead, reasons, attempts, since, epochs, readAgain, ids)
	return err
}
