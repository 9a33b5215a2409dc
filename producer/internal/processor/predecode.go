package processor

import (
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// Decoding and validating a command needs no state. So in a large batch, a second goroutine does that ahead of the
// worker, and only reads the records. The worker never waits for a result, and repeats whatever has failed. So it is
// still the worker that reports an invalid command, a panic or a loop.

const (
	// minPredecodedCommands is the size of a batch from which the second goroutine saves time.
	minPredecodedCommands = 200
	// maxPredecodedBody leaves a command that could exhaust the memory or take long to the worker, which names that
	// command (poison.go). maxPredecodedBatch limits the sum, because a decoded body can be fifty times as large. Both
	// are in bytes.
	maxPredecodedBody  = 2 << 10
	maxPredecodedBatch = 1 << 20
)

// validBody is the decoded body of a valid command, and the command's digest.
type validBody struct {
	message any
	digest  store.Digest
}

// predecoder decodes and validates the bodies of one partition's batch. A nil predecoder has no results.
type predecoder struct {
	// bodies has an element for each record. It is set only if the body is valid.
	bodies []atomic.Pointer[validBody]
	// taken is the number of records that the worker has reached.
	taken   atomic.Int64
	running sync.WaitGroup
}

// startPredecoder returns a predecoder that must be stopped, or nil if the worker should decode all records.
func (h *commandHandler) startPredecoder(log *aggregates.Type, records []*kgo.Record) *predecoder {
	// A command that an operator has rejected must not even be validated.
	if len(records) < minPredecodedCommands || len(h.reject) > 0 || runtime.GOMAXPROCS(0) == 1 {
		return nil
	}

	for _, rec := range records {
		record.Unframe(rec) // parsing would otherwise modify the record in both goroutines
	}

	p := &predecoder{bodies: make([]atomic.Pointer[validBody], len(records))}
	p.running.Go(func() {
		var names record.Names
		var buffers scratch
		bytesLeft := maxPredecodedBatch
		for i, rec := range records {
			if int64(i) < p.taken.Load() || len(rec.Value) > min(maxPredecodedBody, bytesLeft) {
				continue
			}

			bytesLeft -= len(rec.Value)
			p.bodies[i].Store(validBodyOf(rec, log, &names, &buffers))
		}
	})
	return p
}

// validBodyOf returns the decoded body of a command, or nil if anything is wrong with it.
func validBodyOf(rec *kgo.Record, log *aggregates.Type, names *record.Names, buffers *scratch) *validBody {
	cmd, contentType, err := record.ParseCommand(rec, log.Name, log.Members != nil, names)
	typ := log.Member(cmd.Aggregate)
	if err != nil || typ == nil {
		return nil
	}

	body, violation, err := decodeAndValidate(log, typ, &cmd, contentType, rec.Value)
	if err != nil || violation != nil {
		return nil
	}

	commandType, _ := typ.CommandOf(cmd.Type)
	return &validBody{message: body, digest: buffers.digestOf(&cmd, senderInput(&commandType, body), rec.Value)}
}

// take returns the valid body of the record with an index, or nil if the worker must decode that record.
func (p *predecoder) take(index int) *validBody {
	if p == nil {
		return nil
	}

	p.taken.Store(int64(index) + 1)
	return p.bodies[index].Swap(nil)
}

// stop skips the remaining records, and waits for the goroutine.
func (p *predecoder) stop() {
	if p == nil {
		return
	}

	p.taken.Store(int64(len(p.bodies)))
	p.running.Wait()
}
