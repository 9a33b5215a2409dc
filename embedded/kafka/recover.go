package kafka

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/nofollow"
)

// What is known here of kfake's files, besides Kafka's own format of batches. TestFormat fails if it changes.
const (
	// formatVersion is the version of the files.
	formatVersion = 1
	// indexEntrySize is the size of the entry that a segment's index (.idx) gets after each batch (.dat).
	indexEntrySize = 15
	// exhaustedEpoch is an epoch at which kfake replaces the producer ID, as Kafka does.
	exhaustedEpoch = math.MaxInt16 - 1
)

// recoverDir prepares dir, the files of a broker that was killed, for the next one. It removes what the broker was
// writing, which nobody has got an answer for: at most one commit, and incomplete entries. All other open transactions
// stay without a marker, and kfake takes them for aborted. Later transactions of the same producer would then count as
// aborted, too, so each transactional ID gets a new producer ID.
//
// If recoverDir is interrupted, it can be repeated.
func recoverDir(dir, journal string) error {
	pids, _, err := readLog(filepath.Join(dir, "pids.log"))
	if err != nil {
		return err
	}

	_, groups, err := readLog(filepath.Join(dir, "groups.log"))
	if err != nil {
		return err
	}

	last, err := readJournal(journal)
	if err != nil {
		return err
	}

	interrupted := false
	latest := map[string]producer{}
	for _, data := range pids {
		var p producer
		if err := json.Unmarshal(data, &p); err != nil {
			return fmt.Errorf("pids.log: %w", err)
		}
		if p.TxID != "" {
			latest[p.TxID] = p
		}
		if last != nil && p.ID == last.ProducerID { // "endtx" is the last write of a commit
			interrupted = p.Epoch == last.Epoch && p.Type != "endtx"
		}
	}

	if !interrupted {
		last = nil
	}

	var producers []byte
	for _, p := range latest {
		p.Type, p.Epoch = "init", exhaustedEpoch
		if producers, err = appendEntry(producers, p); err != nil {
			return err
		}
	}

	partitions, err := filepath.Glob(filepath.Join(dir, "partitions", "*"))
	if err != nil {
		return err
	}

	for _, p := range partitions {
		if err := truncatePartition(p, last); err != nil {
			return fmt.Errorf("partition %s: %w", filepath.Base(p), err)
		}
	}

	if last != nil {
		groups = min(groups, last.Groups)
	}

	if err := ignoreMissing(os.Truncate(filepath.Join(dir, "groups.log"), groups)); err != nil {
		return err
	}

	// last: it shows whether the commit is complete
	return ignoreMissing(replaceFile(filepath.Join(dir, "pids.log"), producers))
}

// truncatePartition removes the last batch of a partition if it has no index entry, or if it is the marker of the
// commit. It also removes the summary of the last Close, in which transactions may be open that nobody will end.
func truncatePartition(dir string, c *commit) error {
	if err := ignoreMissing(os.Remove(filepath.Join(dir, "snapshot.json"))); err != nil {
		return err
	}

	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	segment := int64(-1) // the last one, by its first offset
	for _, f := range files {
		if name, ok := strings.CutSuffix(f.Name(), ".dat"); ok {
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

	f, err := nofollow.OpenFile(path+".dat", os.O_RDWR)
	if err != nil {
		return err
	}
	defer f.Close()
	end := int64(0)
	for n := range batches {
		var head [61]byte
		if _, err := f.ReadAt(head[:], end); err != nil {
			return err
		}
		if n == batches-1 && c != nil && c.isMarker(head) {
			break
		}

		end += 12 + int64(binary.BigEndian.Uint32(head[8:]))
	}

	return f.Truncate(end) // kfake itself removes index entries without a batch
}

// isMarker reports whether a record batch, whose header is given, is the commit's marker (KIP-98).
func (c *commit) isMarker(header [61]byte) bool {
	const control = 0x20
	id := binary.BigEndian.Uint64(header[43:])
	epoch := binary.BigEndian.Uint16(header[51:])
	return header[22]&control != 0 && int64(id) == c.ProducerID && int16(epoch) == c.Epoch
}

// producer is an entry of pids.log.
type producer struct {
	Type    string `json:"type"` // init, endtx, timeout
	ID      int64  `json:"pid"`
	Epoch   int16  `json:"epoch"`
	TxID    string `json:"txid,omitempty"` // only in init
	Timeout int32  `json:"timeout,omitempty"`
}

// readLog reads pids.log or groups.log, which may be missing. An entry is the length of what follows the checksum (4
// bytes), a CRC-32C (4), the format's version (2), and JSON. size is where an incomplete last entry begins: kfake would
// skip it, but then also everything that is appended to it.
func readLog(path string) (entries [][]byte, size int64, err error) {
	raw, err := os.ReadFile(path)
	for rest := raw; len(rest) >= 10; rest = raw[size:] {
		n := 8 + int(binary.LittleEndian.Uint32(rest))
		if n < 10 || n > len(rest) {
			break
		}

		entries = append(entries, rest[10:n])
		size = size + int64(n)
	}

	return entries, size, ignoreMissing(err)
}

func appendEntry(log []byte, v any) ([]byte, error) {
	data, err := json.Marshal(v)
	body := append(binary.LittleEndian.AppendUint16(nil, formatVersion), data...)
	log = binary.LittleEndian.AppendUint32(log, uint32(len(body)))
	log = binary.LittleEndian.AppendUint32(log, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	return append(log, body...), err
}

func replaceFile(path string, data []byte) error {
	if err := nofollow.WriteFile(path+".tmp", data); err != nil {
		return err
	}

	return os.Rename(path+".tmp", path)
}

func ignoreMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}

	return err
}
