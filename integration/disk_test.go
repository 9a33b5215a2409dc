//go:build integration || full

package integration_test

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// shopOnDisk is a dev whose broker's files a test changes.
type shopOnDisk struct {
	*harness.Dev
	at harness.Target
}

func newShopOnDisk(t *testing.T) *shopOnDisk {
	s := &shopOnDisk{Dev: harness.NewDev(t, "--partitions", "1")}
	s.at = s.Start(t)
	return s
}

// place places an order for 100.00, and waits until the history has it.
func (s *shopOnDisk) place(t *testing.T, id string) {
	const body = `{"customer": "ada", "lines": [{"sku": "cd", "quantity": 1, "price": {"amount": "100.00", "currency": "USD"}}]}`
	s.at.Must(t, "publish", "order/"+id, "place", body)
	poll.Within(t, time.Minute, "the history has the order", func() bool {
		return s.at.CLI(t, "verify", "order/"+id).Code == 0
	})
}

func (s *shopOnDisk) brokerFile(name string) string {
	return filepath.Join(s.Dir, "kafka", "broker", name)
}

func (s *shopOnDisk) segment(topic string) string {
	return s.brokerFile("partitions/" + s.at.Topic(topic) + "-0/0.dat")
}

// Kafka and the local store lose the same command, so only PostgreSQL has evidence of it.
func TestDevAfterAPowerCut(t *testing.T) {
	t.Parallel()
	s := newShopOnDisk(t)
	s.place(t, "kept")
	sizes := map[string]int64{}
	for _, path := range []string{
		s.segment("order.commands"), s.segment("order.outcomes"), s.brokerFile("groups.log"),
	} {
		info, err := os.Stat(path)
		require.NoError(t, err)
		sizes[path] = info.Size()
	}

	s.place(t, "lost")
	require.NoError(t, s.Kill9())
	const partialWrite = 7
	for path, size := range sizes {
		require.NoError(t, os.Truncate(path, size+partialWrite))
	}

	events, err := os.Stat(s.segment("order.events")) // The event loses only the end of its commit marker.
	require.NoError(t, err)
	require.NoError(t, os.Truncate(s.segment("order.events"), events.Size()-partialWrite))

	require.NoError(t, os.RemoveAll(filepath.Join(s.Dir, "stores")))
	s.Launch(t)
	require.NotZero(t, s.Exit(t))
	require.Contains(t, s.Stderr.String(), "cqrsflow.order.events/0 was cut off")
	require.Contains(t, s.Stderr.String(), "cqrsflow recover")

	assert.Contains(t, s.at.Must(t, "recover").Stdout, "recovered: cqrsflow.order.events/0")
	s.Launch(t)
	s.at = s.Target(t)
	assert.Contains(t, s.at.CLI(t, "verify", "--heal").Stdout, "event 1 of order/lost: the log has lost it")
	assert.Contains(t, s.at.CLI(t, "verify", "order/lost").Stdout, "the log does not have it")
	s.at.Must(t, "projection", "rebuild", "--all")
	s.place(t, "lost")
	s.at.Must(t, "verify")
	s.Stop(t)
}

func TestVerifyFindsAChangedLog(t *testing.T) {
	t.Parallel()
	s := newShopOnDisk(t)
	s.place(t, "o-1")
	backup := filepath.Join(t.TempDir(), "backup")
	s.at.Must(t, "backup", backup, "--without-accounts")
	s.place(t, "o-2")
	previous := written(t, s.at.Must(t, "verify", "--json", "--backup", backup).Stdout)
	s.place(t, "o-3")
	s.at.Must(t, "verify", "orders", "--previous", previous)

	s.Stop(t)
	changeFirstBatch(t, s.segment("order.events"), "100.00", "127.00")
	s.at = s.Start(t)
	for range 2 { // The first run must not have rebuilt the history.
		result := s.at.CLI(t, "verify", "--heal", "--backup", backup, "--previous", previous)
		require.Equal(t, 1, result.Code, result.String())
		assert.Contains(t, result.Stdout, "history: event 1 of order/o-1: the body differs")
		assert.Contains(t, result.Stdout, "backup: event 1 of order/o-1: the body differs")
		assert.Contains(t, result.Stdout, "previous: order/0:")
		assert.Contains(t, result.Stderr, "Do not rebuild")
	}

	s.Stop(t)
}

// changeFirstBatch replaces a text in the first batch of a segment, and corrects the batch's checksum.
func changeFirstBatch(t *testing.T, path, old, replacement string) {
	const lengthAt, checksumAt, checksummedFrom = 8, 17, 21
	segment, err := os.ReadFile(path)
	require.NoError(t, err)

	batch := segment[:lengthAt+4+binary.BigEndian.Uint32(segment[lengthAt:])]
	at := bytes.Index(batch, []byte(old))
	require.Positive(t, at, "the position of the text")
	copy(batch[at:], replacement)
	checksum := crc32.Checksum(batch[checksummedFrom:], crc32.MakeTable(crc32.Castagnoli))
	binary.BigEndian.PutUint32(batch[checksumAt:], checksum)
	require.NoError(t, os.WriteFile(path, segment, 0o600))
}
