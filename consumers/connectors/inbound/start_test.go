package inbound

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRecordIsNeverNewerThanItsWriting(t *testing.T) {
	written := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	timestamps := []time.Time{written, written.Add(50 * time.Minute), written.Add(26 * time.Hour), time.UnixMilli(-1)}
	for _, timestamp := range timestamps {
		got := sourceTime(&kgo.Record{Timestamp: timestamp}, written.Add(24*time.Hour))
		assert.False(t, got.After(written), "the timestamp %v gives %v", timestamp, got)
	}
}
