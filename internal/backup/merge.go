package backup

import (
	"container/heap"
	"encoding/json/v2"
	"errors"
	"io"
	"iter"
	"math"
	"path/filepath"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
)

// run is a sequence of files whose commands are in order: the files of a former partition, or a sorted portion of
// another store's events.
type run struct {
	// log and partition identify the partition in the system that was backed up.
	log       string
	partition int32
	// isKeyed is true if the log was a keyed boundary.
	isKeyed bool
	paths   []string
	// sorted replaces paths for another store's events.
	sorted *spill.File
}

// eachLine calls f with the lines of all files of the run, in order.
func (r *run) eachLine(f func([]byte) error) error {
	if r.sorted != nil {
		return eachLineOf(io.NewSectionReader(r.sorted, 0, math.MaxInt64), r.sorted.Name(), f)
	}

	for _, path := range r.paths {
		if err := eachLine(path, f); err != nil {
			return err
		}
	}

	return nil
}

// runsOf returns a run for each partition in the increments.
func runsOf(manifests []*manifest) (runs []*run) {
	known := map[event.Position]*run{}
	for _, m := range manifests {
		for _, partition := range m.Partitions {
			partitionRun := known[partition.at(0)]
			if partitionRun == nil {
				partitionRun = &run{log: partition.Log, partition: partition.Partition, isKeyed: partition.Keyed}
				known[partition.at(0)] = partitionRun
				runs = append(runs, partitionRun)
			}

			for _, f := range partition.Files {
				partitionRun.paths = append(partitionRun.paths, filepath.Join(m.dir, filepath.Base(f.Name)))
			}
		}
	}

	return runs
}

// commands iterates over the commands of the run. An error ends the iteration.
func (r *run) commands(yield func(*command, error) bool) {
	cmd := &command{log: r.log, isKeyed: r.isKeyed}
	err := r.eachLine(func(text []byte) error {
		var decoded line
		if err := json.Unmarshal(text, &decoded); err != nil {
			return err
		}

		cmd.events = append(cmd.events, decoded.envelope())
		cmd.digest = decoded.Digest
		cmd.events[len(cmd.events)-1].Partition = r.partition
		if decoded.Continued {
			return nil
		}
		if !yield(cmd, nil) {
			return errStopReading
		}

		cmd = &command{log: r.log, isKeyed: r.isKeyed}
		return nil
	})
	if err != nil && !errors.Is(err, errStopReading) {
		yield(nil, err)
	}
}

// merge calls f with the commands of all runs, in the order of compare. The order within each run, and therefore within
// each stream, is kept. If two commands compare equal, the command of the earlier run comes first, so the order is
// deterministic.
func merge(runs []*run, compare func(a, b *command) int, f func(*command) error) error {
	var queue heads
	for i, r := range runs {
		next, stop := iter.Pull2(r.commands)
		defer stop()
		first, err, more := next()
		if err != nil {
			return err
		}
		if more {
			heap.Push(&queue, &head{command: first, run: i, next: next, compare: compare})
		}
	}

	for len(queue) > 0 {
		if err := f(queue[0].command); err != nil {
			return err
		}

		c, err, more := queue[0].next()
		if err != nil {
			return err
		}

		queue[0].command = c
		if more {
			heap.Fix(&queue, 0)
		} else {
			heap.Pop(&queue)
		}
	}

	return nil
}

// head is the next command of a run.
type head struct {
	*command
	run     int                            // the index of the run, which breaks ties
	next    func() (*command, error, bool) // returns the following command of the run
	compare func(a, b *command) int
}

// heads implements heap.Interface. Its first element is the next command to restore.
type heads []*head

func (h heads) Len() int      { return len(h) }
func (h heads) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *heads) Push(x any)   { *h = append(*h, x.(*head)) }

func (h heads) Less(i, j int) bool {
	order := h[i].compare(h[i].command, h[j].command)
	return order < 0 || (order == 0 && h[i].run < h[j].run)
}

func (h *heads) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
