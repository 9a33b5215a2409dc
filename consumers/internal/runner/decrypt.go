package runner

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// clearBody is the decrypted body of an event. erased is event.Recorded.Erased.
type clearBody struct {
	data   []byte
	erased bool
}

// decrypt decrypts the wanted events among the next records of some workers, with one query for all their keys.
// recordsOf returns the records of the worker with an index. The clear bodies are kept in the workers' readers, because
// the records are shared with other runners.
//
// decrypt returns the workers whose keys are not available. These workers must not draft a batch. They try again after
// a pause, as after a failure of the sink.
func (l *lane) decrypt(workers []*worker, recordsOf func(i int) []*kgo.Record) (waiting []*worker) {
	cfg := &l.runner.cfg
	if cfg.Cipher == nil || cfg.Raw || cfg.WithoutPersonalData {
		return nil
	}

	events := make([][]*event.Envelope, len(workers))
	for i, w := range workers {
		events[i] = w.reader.encryptedEvents(recordsOf(i))
	}

	erased, err := personal.DecryptFor(l.ctx, cfg.Cipher, cfg.Purpose, slices.Concat(events...)...)
	isEncrypted := func(e *event.Envelope) bool { return personal.IsEncrypted(e.Data) }
	for i, w := range workers {
		if err != nil && slices.ContainsFunc(events[i], isEncrypted) {
			w.retryLater(err)
			waiting = append(waiting, w)
			continue
		}

		w.reader.clearBodies = make(map[int64]clearBody, len(events[i]))
		for _, e := range events[i] {
			w.reader.clearBodies[e.Offset] = clearBody{data: e.Data, erased: erased[e]}
		}
	}

	return waiting
}

// encryptedEvents returns the wanted events that have encrypted fields.
func (r *reader) encryptedEvents(records []*kgo.Record) (events []*event.Envelope) {
	if r.partition.Source != readmodel.Events {
		return nil
	}

	var envelope event.Envelope
	for _, rec := range records {
		if rec.Attrs.IsControl() {
			continue
		}

		verdict, _ := r.parseEnvelope(rec, &envelope) // the batch reports the error
		if verdict == verdictApply && personal.IsEncrypted(envelope.Data) {
			events = append(events, new(envelope))
		}
	}

	return events
}

// retryRecords returns the records of the first n retries, as far as they have not expired.
func (w *worker) retryRecords(n int) (records []*kgo.Record) {
	for _, due := range w.retries[:n] {
		if due.rec != nil {
			records = append(records, due.rec)
		}
	}

	return records
}
