package processor

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// Personal fields are encrypted only in the records of events. The overlay, the cache, the local store, outcomes and
// snapshots contain clear text, so the processor reads keys only when it restores a partition. erasure.go removes
// the clear text after a Forgotten event.

// The limits of the attempts to store the keys of a transaction.
const (
	// storeKeysTimeout is how long a transaction waits for PostgreSQL. Then it is aborted, so that the worker can take
	// part in a rebalance, and its commands are decided again.
	storeKeysTimeout  = 5 * time.Second
	minStoreKeysPause = 50 * time.Millisecond
	maxStoreKeysPause = time.Second
)

// encrypt returns the body of an event as it is written to the log, and adds the event's keys to the decision. body is
// the decoded form of the event.
func (h *commandHandler) encrypt(envelope event.Envelope, body any) ([]byte, error) {
	message := body.(proto.Message)
	marks := personal.MarksOf(message.ProtoReflect().Descriptor())
	if marks == nil {
		return envelope.Data, nil
	}

	encrypted, keys, err := h.cipher.Encrypt(&envelope, marks)
	h.scratch.decision.keys = append(h.scratch.decision.keys, keys...)
	return encrypted, err
}

// storeKeys stores the keys of the transaction's events. It runs before any record is written, so the log never has an
// event without its keys, and no open Kafka transaction blocks readers while PostgreSQL is unavailable.
func (t *transaction) storeKeys(ctx context.Context) error {
	var keys []personal.Key
	for _, owned := range t.touched {
		keys = append(keys, owned.part.overlay.keys...)
	}

	if len(keys) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, storeKeysTimeout)
	defer cancel()
	for attempt := 0; ; attempt++ {
		err := t.w.p.cfg.Cipher.StoreKeys(ctx, keys)
		if err == nil || backoff.Wait(ctx, minStoreKeysPause, maxStoreKeysPause, attempt) != nil {
			return err
		}
	}
}
