package partitionlog

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/kafka/commandbatch"
)

// requireCommands writes batches between two ordinary commands, and checks what a Poller returns for them.
func requireCommands(t *testing.T, want []string, batches ...kmsg.RecordBatch) *commandsLog {
	t.Helper()
	l := newCommandsLog(t)
	l.writeKeys(0, "k")
	l.write(0, batches...)
	l.writeKeys(0, "k")
	want = fromOffset(0, slices.Concat([]string{small}, want, []string{small})...)
	requireSame(t, want, l.poll(l.newPoller(), len(want)), "Poller")
	return l
}

// requireRead checks what Read returns for the batches of requireCommands.
func (l *commandsLog) requireRead(want []string) {
	l.t.Helper()
	var got []string
	span := Span{Topic: commandsTopic, From: 1, To: int64(1 + len(want))}
	require.NoError(l.t, Read(l.ctx, l.client, span, nil, func(rec *kgo.Record) error {
		got = append(got, describe(rec))
		return nil
	}))
	requireSame(l.t, fromOffset(1, want...), got, "Read")
}

func TestEveryCommandOfABatchIsRead(t *testing.T) {
	const many = 120_000
	k := command("k", 2)
	manyHeaders := command("k", 2)
	manyHeaders.Headers = append(manyHeaders.Headers, make([]kmsg.Header, 1_000_000)...)
	three := encodeRecords(numbered(k, k, k))
	for name, test := range map[string]struct {
		count   int
		records []byte
		want    []string
	}{
		"many records": {
			many, encodeRecords(numbered(slices.Repeat([]kmsg.Record{k}, many)...)),
			slices.Repeat([]string{small}, many),
		},
		"many bytes": {
			20, encodeRecords(numbered(slices.Repeat([]kmsg.Record{command("k", 900_000)}, 20)...)),
			slices.Repeat([]string{"k 900000 id"}, 20),
		},
		"many headers": {
			3, encodeRecords(numbered(k, manyHeaders, k)), []string{small, small + " refused", small},
		},
		"bytes after the last": {3, append(slices.Clip(three), 1, 2, 3), []string{small, small, small}},
		"the last is cut off":  {3, three[:len(three)-1], []string{small, small, unreadable}},
		"some are missing":     {5, three, []string{small, small, small, unreadable, unreadable}},
		"no records at all":    {2, []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, []string{unreadable, unreadable}},
		"all have one offset":  {3, encodeRecords([]kmsg.Record{k, k, k}), []string{small, unreadable, unreadable}},
		"an offset is too high": {
			2, encodeRecords([]kmsg.Record{k, {OffsetDelta: 9}}), []string{small, unreadable},
		},
	} {
		for codecName, codec := range codecs {
			t.Run(name+"/"+codecName, func(t *testing.T) {
				t.Parallel()
				requireCommands(t, test.want, rawBatch(codec, test.count, test.records)).requireRead(test.want)
			})
		}
	}
}

func TestOversizedCommandKeepsItsKeyAndHeadersIfTheyFit(t *testing.T) {
	const huge = 17 << 20
	k := command("k", 2)
	hugeKey := kmsg.Record{Key: make([]byte, huge)}
	hugeHeader := kmsg.Record{Key: []byte("k"), Headers: []kmsg.Header{{Key: "ce_id", Value: make([]byte, huge)}}}
	batch := newBatch(codecs["zstd"], numbered(command("k", huge), k, hugeKey, k, hugeHeader, k)...)
	requireCommands(t, []string{"k 0 id refused", small, unreadable, small, unreadable, small}, batch)
}

func TestBytesAfterTheCompressedStreamAreIgnored(t *testing.T) {
	for _, name := range []string{"gzip", "lz4", "zstd"} {
		batch := newBatch(codecs[name], numbered(command("k", 2), command("k", 2))...)
		batch.Records = append(batch.Records, make([]byte, 16)...)
		want := []string{small, small}
		requireCommands(t, want, batch).requireRead(want)
	}
}

func TestCommandsThatCannotBeDecompressedAreReadByOffset(t *testing.T) {
	for _, codec := range []kgo.CompressionCodecType{kgo.CodecGzip, kgo.CodecSnappy, kgo.CodecLz4, kgo.CodecZstd} {
		batch := rawBatch(codecs["none"], 2, []byte("\x05not compressed"))
		batch.Attributes = int16(codec)
		want := []string{unreadable, unreadable}
		requireCommands(t, want, batch).requireRead(want)
	}
}

func TestManyLargeBatchesInOneResponseAreRead(t *testing.T) {
	const batches = 20
	batch := newBatch(codecs["zstd"], command("k", 7<<20))
	want := slices.Repeat([]string{"k 7340032 id"}, batches)
	requireCommands(t, want, slices.Repeat([]kmsg.RecordBatch{batch}, batches)...)
}

// damagingConn replaces the word "intact" in responses, as long as its counter is positive.
type damagingConn struct {
	net.Conn
	remaining *atomic.Int64
}

func (c damagingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if at := bytes.Index(p[:n], []byte("intact")); at >= 0 && c.remaining.Add(-1) >= 0 {
		copy(p[at:], "broken")
	}

	return n, err
}

func TestDamagedBatchIsFetchedAgainBeforeItIsRefused(t *testing.T) {
	for name, test := range map[string]struct {
		damagedResponses int64
		want             []string
	}{
		"in transit": {1, []string{small, "intact 2 id", small, small}},
		"on disk":    {1000, []string{small, unreadable, unreadable, small}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newCommandsLog(t)
			l.writeKeys(0, "k")
			l.write(0, newBatch(codecs["none"], numbered(command("intact", 2), command("k", 2))...))
			l.writeKeys(0, "k")
			var remaining atomic.Int64
			l.kafka = append(l.kafka, kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, host)
				return damagingConn{conn, &remaining}, err
			}))

			remaining.Store(test.damagedResponses)
			require.Equal(t, fromOffset(0, test.want...), l.poll(l.newPoller(), len(test.want)))

			remaining.Store(test.damagedResponses)
			l.client = newClient(t, l.kafka)
			l.requireRead(test.want[1:])
		})
	}
}

// Whatever a batch of commands contains, each of its offsets has exactly one record, with a bounded number of headers.
func FuzzCommands(f *testing.F) {
	k := command("k", 2)
	for _, codec := range codecs {
		for _, records := range [][]kmsg.Record{
			numbered(k, k, k),
			{k, k, k},
			numbered(k, kmsg.Record{Headers: make([]kmsg.Header, commandbatch.MaxHeaders+5)}, k),
		} {
			batch := newBatch(codec, records...)
			f.Add(batch.Records, uint8(batch.Attributes), uint8(len(records)))
		}
	}

	f.Fuzz(func(t *testing.T, records []byte, codec, count uint8) {
		batch := rawBatch(codecs["none"], int(count), records)
		batch.Attributes = int16(codec & codecMask)
		var next int64
		fetched := response{batches: encodeBatch(batch)}
		require.NoError(t, newDecoder(Span{Topic: commandsTopic}).decodeResponse(fetched, func(rec *kgo.Record) error {
			require.Equal(t, next, rec.Offset)
			require.LessOrEqual(t, len(rec.Headers), commandbatch.MaxHeaders+1)
			next++
			return nil
		}))
		require.EqualValues(t, count, next)
	})
}

// A broker responds like this if tiered storage is slow.
func TestReadDoesNotEndAtEmptyResponses(t *testing.T) {
	l := newCommandsLog(t)
	l.writeKeys(0, "k", "k")
	emptyResponses := 5
	l.cluster.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.KeepControl()
		if emptyResponses == 0 {
			return nil, nil, false
		}

		emptyResponses--
		empty := kmsg.NewFetchResponseTopicPartition()
		empty.HighWatermark = 2
		empty.LastStableOffset = 2
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{empty}}}
		return resp, nil, true
	})

	l.requireRead([]string{small})
}
