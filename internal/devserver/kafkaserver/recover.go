package kafkaserver

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

// These constants describe kfake's file format. TestFormat fails if the format changes.
const (
	// formatVersion is the version of the files.
	formatVersion = 1
	// indexEntrySize is the size of the entry that is appended to a segment's index (.idx) after each batch (.dat).
	indexEntrySize = 15
	// exhaustedEpoch is an epoch at which kfake replaces the producer ID, as Kafka does.
	exhaustedEpoch = math.MaxInt16 - 1

	// An entry of pids.log or groups.log has a length (4 bytes), a CRC-32C (4), the format's version (2), and JSON.
	// The length counts the bytes from logBodyOffset on.
	logBodyOffset = 8
	logJSONOffset = 10
)

// These constants describe the header of a Kafka record batch. Sizes and offsets are in bytes.
const (
	batchHeaderSize     = 61
	batchLengthOffset   = 8
	batchBodyOffset     = 12 // the length counts the bytes from here on
	batchFlagsOffset    = 22 // the low byte of the attributes
	batchProducerOffset = 43
	batchEpochOffset    = 51
	transactionalFlag   = 0x10
	controlBatchFlag    = 0x20
)

// recoverDir repairs dir, which contains the files of a broker that was killed. It removes the unacknowledged writes
// that were in progress: at most one commit, and incomplete entries. All other open transactions stay without a commit
// or abort marker, and kfake treats them as aborted. Later transactions of the same producer would then also count as
// aborted, so each transactional ID gets a new producer ID.
//
// If recoverDir is interrupted, it can be repeated.
func recoverDir(dir, journal string) error {
	entries, _, err := readLog(filepath.Join(dir, "pids.log"))
	if err != nil {
		return err
	}

	_, groupsSize, err := readLog(filepath.Join(dir, "groups.log"))
	if err != nil {
		return err
	}

	lastCommit, err := readJournal(journal)
	if err != nil {
		return err
	}

	interrupted := false
	latestByTxID := map[string]producer{}
	for _, data := range entries {
		var entry producer
		if err := json.Unmarshal(data, &entry); err != nil {
			return fmt.Errorf("pids.log: %w", err)
		}
		if entry.TxID != "" {
			latestByTxID[entry.TxID] = entry
		}
		if lastCommit != nil && entry.ID == lastCommit.ProducerID { // "endtx" is the last write of a commit
			interrupted = entry.Epoch == lastCommit.Epoch && entry.Type != "endtx"
		}
	}

	if !interrupted {
		lastCommit = nil
	}

	// Rewrite each producer with an exhausted epoch, so that kfake assigns a new producer ID on its next use.
	var producers []byte
	for _, entry := range latestByTxID {
		entry.Type = "init"
		entry.Epoch = exhaustedEpoch
		if producers, err = appendEntry(producers, entry); err != nil {
			return err
		}
	}

	partitions, err := fs.Glob(os.DirFS(dir), "partitions/*")
	if err != nil {
		return err
	}

	for _, partition := range partitions {
		if err := truncatePartition(filepath.Join(dir, partition), lastCommit); err != nil {
			return fmt.Errorf("partition %s: %w", filepath.Base(partition), err)
		}
	}

	if lastCommit != nil {
		groupsSize = min(groupsSize, lastCommit.Groups)
	}

	if err := ignoreMissing(os.Truncate(filepath.Join(dir, "groups.log"), groupsSize)); err != nil {
		return err
	}

	// pids.log is replaced last, because a repeated recovery needs it to see whether the commit was complete.
	return ignoreMissing(safefile.ReplaceFile(filepath.Join(dir, "pids.log"), producers))
}

// truncatePartition removes the last batch of a partition if the batch has no index entry, or if it is the marker of
// the interrupted commit. The interrupted argument is nil if no commit was interrupted.
//
// The function also removes kfake's snapshot file from the last Close, because that file may list open
// transactions that will never end.
func truncatePartition(dir string, interrupted *commit) error {
	if err := ignoreMissing(os.Remove(filepath.Join(dir, "snapshot.json"))); err != nil {
		return err
	}

	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	segment := int64(-1) // the first offset of the last segment
	for _, file := range files {
		if name, ok := strings.CutSuffix(file.Name(), ".dat"); ok {
			n, err := strconv.ParseInt(name, 10, 64)
			if err != nil {
				return err
			}

			segment = max(segment, n)
		}
	}

	if segment < 0 {
		return nil
	}

	path := filepath.Join(dir, strconv.FormatInt(segment, 10))
	batches := int64(0)
	if index, err := os.Stat(path + ".idx"); err == nil {
		batches = index.Size() / indexEntrySize
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}

	file, err := safefile.OpenFile(path+".dat", os.O_RDWR)
	if err != nil {
		return err
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return err
	}

	var end, settledEnd int64 // settledEnd is the end of the last batch that needs no later marker
	for n := range batches {
		var header [batchHeaderSize]byte
		if _, err := file.ReadAt(header[:], end); err != nil && !errors.Is(err, io.EOF) {
			return err
		}

		// After a power cut, the index can list batches that are missing, incomplete or filled with zeros.
		size := batchBodyOffset + int64(binary.BigEndian.Uint32(header[batchLengthOffset:]))
		if size < batchHeaderSize || end+size > info.Size() {
			// Records whose marker is lost are removed too, because a consumer cannot see that it has passed them.
			end = settledEnd
			break
		}

		isLast := n == batches-1
		if isLast && interrupted != nil && interrupted.isMarker(header) {
			break
		}

		end += size
		isTransactional := header[batchFlagsOffset]&transactionalFlag != 0
		isControl := header[batchFlagsOffset]&controlBatchFlag != 0
		if isControl || !isTransactional {
			settledEnd = end
		}
	}

	return file.Truncate(end) // kfake itself removes index entries without a batch
}

// isMarker reports whether the record batch with this header is the commit's marker (KIP-98).
func (c *commit) isMarker(header [batchHeaderSize]byte) bool {
	isControl := header[batchFlagsOffset]&controlBatchFlag != 0
	id := binary.BigEndian.Uint64(header[batchProducerOffset:])
	epoch := binary.BigEndian.Uint16(header[batchEpochOffset:])
	return isControl && int64(id) == c.ProducerID && int16(epoch) == c.Epoch
}

// producer is an entry of pids.log, the file in which kfake records the states of producers.
type producer struct {
	Type    string `json:"type"` // init, endtx, timeout
	ID      int64  `json:"pid"`
	Epoch   int16  `json:"epoch"`
	TxID    string `json:"txid,omitempty"` // only in init
	Timeout int32  `json:"timeout,omitempty"`
}

// readLog returns the JSON of each entry of pids.log or groups.log. The file may be missing. The size result is the
// total length of the complete entries. The caller must truncate the file to that size, because kfake would skip an
// incomplete entry together with everything that is appended later.
func readLog(path string) (entries [][]byte, size int64, err error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, 0, ignoreMissing(err)
	}

	for rest := raw; len(rest) >= logJSONOffset; rest = raw[size:] {
		entrySize := logBodyOffset + int(binary.LittleEndian.Uint32(rest))
		if entrySize < logJSONOffset || entrySize > len(rest) {
			break
		}

		entries = append(entries, rest[logJSONOffset:entrySize])
		size += int64(entrySize)
	}

	return entries, size, nil
}

// appendEntry appends v to log in the format that readLog reads.
func appendEntry(log []byte, v any) ([]byte, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}

	body := binary.LittleEndian.AppendUint16(nil, formatVersion)
	body = append(body, data...)
	checksum := crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli))

	log = binary.LittleEndian.AppendUint32(log, uint32(len(body)))
	log = binary.LittleEndian.AppendUint32(log, checksum)
	return append(log, body...), nil
}

// ignoreMissing returns nil if err reports a missing file, and err otherwise.
func ignoreMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}

	return err
}
