package audit

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"

	"github.com/twmb/franz-go/pkg/kgo"
)

// digest hashes the records of a partition's events before an offset.
type digest struct {
	end    int64
	hash   hash.Hash
	buffer []byte
}

func newDigest(end int64) *digest { return &digest{end: end, hash: sha256.New()} }

// add takes the next committed record. docs/guides/backup.md#verify-the-data specifies the encoding.
func (d *digest) add(rec *kgo.Record) {
	if rec.Offset >= d.end {
		return
	}

	b := binary.BigEndian.AppendUint64(d.buffer[:0], uint64(rec.Offset))
	b = appendSized(b, rec.Key)
	b = appendSized(b, rec.Value)
	b = binary.BigEndian.AppendUint32(b, uint32(len(rec.Headers)))
	for _, header := range rec.Headers {
		b = appendSized(b, header.Key)
		b = appendSized(b, header.Value)
	}

	d.hash.Write(b)
	d.buffer = b
}

func appendSized[T string | []byte](b []byte, data T) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(data))), data...)
}

func (d *digest) String() string { return hex.EncodeToString(d.hash.Sum(nil)) }
