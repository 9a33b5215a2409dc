package kafkaserver

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// endTxnBumpsEpoch is the first version of EndTxn that bumps the producer's epoch with each transaction (KIP-890), so
// that producer ID and epoch identify one transaction.
const endTxnBumpsEpoch = 5

// commit is the content of the journal file: the last transaction commit that the broker has begun.
type commit struct {
	ProducerID int64
	// Groups is the size in bytes of groups.log, kfake's file of consumer offsets, before the commit.
	Groups int64
	Epoch  int16
}

// journalCommits writes each commit to the journal before the broker executes it. A commit consists of many writes:
// a marker in each partition, an offset in each of a group's partitions, and the producer's state. The broker handles
// one request at a time, so if it is killed, at most the last commit is incomplete.
func journalCommits(cluster *kfake.Cluster, journal *os.File, groupsLog string) {
	// The callback's last result reports whether it has handled the request. If it is false, kfake handles the request.
	cluster.ControlKey(int16(kmsg.EndTxn), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		req := r.(*kmsg.EndTxnRequest)
		if !req.Commit || req.Version < endTxnBumpsEpoch {
			return nil, nil, false
		}

		if err := writeJournal(journal, groupsLog, req); err != nil {
			resp := req.ResponseKind().(*kmsg.EndTxnResponse)
			resp.ErrorCode = kerr.KafkaStorageError.Code
			return resp, nil, true
		}

		return nil, nil, false
	})
}

// writeJournal overwrites the journal with the commit that req begins.
func writeJournal(journal *os.File, groupsLog string, req *kmsg.EndTxnRequest) error {
	entry := commit{ProducerID: req.ProducerID, Epoch: req.ProducerEpoch}
	info, err := os.Stat(groupsLog)
	if err == nil {
		entry.Groups = info.Size()
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}

	data, _ := binary.Append(nil, binary.BigEndian, entry) // cannot fail: a commit has a fixed size
	_, err = journal.WriteAt(data, 0)
	return err
}

// readJournal returns the last commit, or nil if there was none.
func readJournal(path string) (*commit, error) {
	raw, err := os.ReadFile(path)
	if len(raw) == 0 || err != nil {
		return nil, ignoreMissing(err)
	}

	c := new(commit)
	if _, err := binary.Decode(raw, binary.BigEndian, c); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	return c, nil
}
