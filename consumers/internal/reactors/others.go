package reactors

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// The commands of one event that have the same type and stream differ only in their bodies and their positions. If a
// release changes their order, a retry of the first command would send the second one again, under the ID of the
// first. So each of them has a checksum of the others (wire.Cause.Others). The checksum leaves out the command itself,
// which a release may correct.

// unknownOthers replaces the checksum when a restore encrypts the event, because the checksum then gets a key.
const unknownOthers = "0000000000000000"

// isSameCommand reports whether a command that has been derived again is the one that was stored.
func isSameCommand(derived, stored consumerinfo.PendingCommand) bool {
	if stored.Others == unknownOthers {
		derived.Others = unknownOthers
	}

	return derived == stored
}

// setOthers sets Cause.Others in all commands of an event. An error wraps event.ErrUnavailable.
func (r *Reactor) setOthers(commands []outgoing, e *sourceEvent) error {
	if len(commands) < 2 || e.Erased { // single commands are never derived again from an erased event
		return nil
	}

	groups := map[causation.Target][]*outgoing{}
	for i := range commands {
		key := commands[i].body.target()
		groups[key] = append(groups[key], &commands[i])
	}

	if len(groups) == len(commands) {
		return nil
	}

	// Backups contain the checksums, so they must not confirm a guess of personal data after its erasure.
	var key secret.Bytes
	if personal.IsEncrypted(e.loggedData) {
		var err error
		if key, err = r.cfg.Cipher.Secret(context.Background(), e.loggedData); err != nil {
			return err
		}
	}

	for _, group := range groups {
		if len(group) == 1 {
			continue
		}

		var total uint64
		checksums := make([]uint64, len(group))
		for i, command := range group {
			checksums[i] = command.checksum(key)
			total += checksums[i]
		}

		for i, command := range group {
			command.Cause.Others = fmt.Sprintf("%016x", total-checksums[i])
		}
	}

	return nil
}

// checksum covers the command's position and body. It does not cover the whole ID, which a restore can change.
func (o *outgoing) checksum(key secret.Bytes) uint64 {
	_, index := causation.SplitID(o.ID)
	mac := hmac.New(sha256.New, key.Reveal())
	mac.Write(binary.BigEndian.AppendUint32(nil, uint32(index)))
	mac.Write(o.body.Data)
	return binary.BigEndian.Uint64(mac.Sum(nil))
}
