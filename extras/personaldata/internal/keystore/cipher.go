package keystore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

const (
	// keysPerStatement limits the keys that one statement reads or writes.
	keysPerStatement = 5000
	// statementTimeout limits such a statement, so that a server that does not respond causes an error.
	statementTimeout = 10 * time.Second
)

// errMissing is the reason why a key without a row cannot be used.
var errMissing = errors.New(
	"it is not in PostgreSQL; unless it is recovered within a minute, see docs/runbook/missing-keys.md")

var _ personal.Cipher = (*Store)(nil)

// Encrypt implements personal.Cipher.
func (*Store) Encrypt(e *event.Envelope, marks *personal.Marks) ([]byte, []personal.Key, error) {
	return encryption.Encrypt(e, marks)
}

// StoreKeys implements personal.Cipher. Errors wrap event.ErrUnavailable.
func (s *Store) StoreKeys(ctx context.Context, keys []personal.Key) error {
	for chunk := range slices.Chunk(keys, keysPerStatement) {
		err := s.storeRows(ctx, s.rowsOf(chunk))
		s.health.recordWrite(ctx, err)
		if err != nil {
			return fmt.Errorf("store the keys of personal data: %w: %w", event.ErrUnavailable, err)
		}
	}

	return nil
}

// rowsOf wraps new keys. A key with ErasedAt gets a row without its secret.
func (s *Store) rowsOf(keys []personal.Key) []Row {
	rows := make([]Row, len(keys))
	for i, key := range keys {
		rows[i] = Row{
			ID:           key.ID,
			Address:      key.Address,
			Version:      key.Version,
			RecordedTime: key.RecordedTime,
			Subject:      key.Subject,
			ErasedAt:     key.ErasedAt,
		}
		if key.ErasedAt.IsZero() {
			rows[i].WrappingKey = s.wrapper.Current()
			rows[i].Wrapped = s.wrapper.Wrap(key.ID, key.Secret.Reveal())
		}
	}

	return rows
}

// storeRows inserts new rows, and writes their copies at the same time.
func (s *Store) storeRows(ctx context.Context, rows []Row) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()

	var copyErr error
	var copying sync.WaitGroup
	if s.CopyKeys != nil {
		copying.Go(func() { copyErr = s.CopyKeys(ctx, rows) })
	}

	var batch pgx.Batch
	batch.Queue(Durable)
	batch.Queue(s.insertSQL()+` ON CONFLICT DO NOTHING`, columnsOf(rows)...)
	err := s.pool.SendBatch(ctx, &batch).Close()
	copying.Wait()
	return errors.Join(err, copyErr)
}

// Decrypt implements personal.Cipher.
func (s *Store) Decrypt(
	ctx context.Context, purpose personal.Purpose, events []*event.Envelope,
) (erased []*event.Envelope, err error) {
	bodies := make([]encryption.Body, len(events))
	ids := make([]encryption.KeyID, 0, len(events))
	for i, e := range events {
		bodies[i], _ = encryption.Parse(e.Data) // an altered body has no subjects
		for _, ciphertext := range bodies[i].Subjects {
			ids = append(ids, ciphertext.KeyID)
		}
	}

	ring := keyring{keys: make(map[encryption.KeyID][]byte, len(ids)), unusable: map[encryption.KeyID]error{}}
	for chunk := range slices.Chunk(ids, keysPerStatement) {
		if err := s.fetch(ctx, purpose, chunk, ring); err != nil {
			s.health.countServerError(ctx)
			return nil, fmt.Errorf("read the keys of personal data: %w: %w", event.ErrUnavailable, err)
		}
	}

	for _, id := range ids {
		if _, found := ring.keys[id]; purpose == personal.ForSearch && !found && ring.unusable[id] == nil {
			ring.keys[id] = nil
		}
	}

	var firstErr error
	for i, e := range events {
		if len(bodies[i].Subjects) == 0 {
			continue
		}

		if err := ring.check(bodies[i]); err != nil {
			firstErr = cmp.Or(firstErr, fmt.Errorf("%w: decrypt event %s of %s: %w",
				event.ErrUnavailable, e.ID(), e.Aggregate, err))
			continue
		}

		data, err := bodies[i].Decrypt(ring.keys)
		if err != nil {
			continue // the event has been altered, and stays encrypted
		}

		e.Data = data
		if ring.lacksErasedKey(bodies[i]) {
			erased = append(erased, e)
		}
	}

	s.health.countKeyError(firstErr)
	return erased, firstErr
}

// secretPurpose separates the result of Secret from anything else that may be derived from data keys.
const secretPurpose = "cqrsflow event secret\n"

// Secret implements personal.Cipher.
func (s *Store) Secret(ctx context.Context, data []byte) (secret.Bytes, error) {
	body, err := encryption.Parse(data)
	if err != nil {
		return secret.Bytes{}, err
	}

	var ids []encryption.KeyID
	for _, ciphertext := range body.Subjects {
		ids = append(ids, ciphertext.KeyID)
	}

	ring := keyring{keys: map[encryption.KeyID][]byte{}, unusable: map[encryption.KeyID]error{}}
	if err := s.fetch(ctx, personal.ForEffects, ids, ring); err != nil {
		s.health.countServerError(ctx)
		return secret.Bytes{}, fmt.Errorf("read the keys of personal data: %w: %w", event.ErrUnavailable, err)
	}

	hash := sha256.New()
	hash.Write([]byte(secretPurpose))
	for _, id := range ids {
		if ring.keys[id] == nil {
			return secret.Bytes{}, fmt.Errorf("%w: the data key %x can no longer be used", event.ErrUnavailable, id)
		}

		hash.Write(ring.keys[id])
	}

	return secret.Of(hash.Sum(nil)), nil
}

// keyring contains the data keys that one call has read.
type keyring struct {
	// keys contains nil for a key that is erased or lost, and no entry for a key that is missing or unusable.
	keys map[encryption.KeyID][]byte
	// unusable contains the reasons why keys could not be unwrapped.
	unusable map[encryption.KeyID]error
}

// check returns an error if a key of the body is missing or unusable.
func (r keyring) check(body encryption.Body) error {
	for _, ciphertext := range body.Subjects {
		if _, known := r.keys[ciphertext.KeyID]; !known {
			return fmt.Errorf("the data key %x: %w", ciphertext.KeyID, cmp.Or(r.unusable[ciphertext.KeyID], errMissing))
		}
	}

	return nil
}

// lacksErasedKey reports whether a key of a body that has passed check is erased or lost.
func (r keyring) lacksErasedKey(body encryption.Body) bool {
	return slices.ContainsFunc(body.Subjects, func(c encryption.Ciphertext) bool { return r.keys[c.KeyID] == nil })
}

// fetch reads keys with one statement, and adds them to the keyring.
func (s *Store) fetch(ctx context.Context, purpose personal.Purpose, ids []encryption.KeyID, ring keyring) error {
	var id encryption.KeyID
	var wrappingKey string
	var wrapped []byte
	var isErased, servesEffects bool
	add := func() error {
		mayUse := !isErased || purpose == personal.ForSearch || (purpose == personal.ForEffects && servesEffects)
		if wrapped == nil || !mayUse {
			ring.keys[id] = nil
			return nil
		}

		if key, err := s.wrapper.Unwrap(id, wrappingKey, wrapped); err != nil {
			ring.unusable[id] = err
		} else {
			ring.keys[id] = key
		}

		return nil
	}

	var batch pgx.Batch
	// PostgreSQL would keep using a plan that it created while the table was nearly empty.
	batch.Queue(`SELECT set_config('enable_seqscan', 'off', true)`)
	batch.Queue(`SELECT id, coalesce(wrapping_key, ''), wrapped, erased_at IS NOT NULL, `+ServesEffects+`
		FROM `+s.keys+` WHERE id = ANY ($1::uuid[])`, ids).
		Query(func(rows pgx.Rows) error {
			_, err := pgx.ForEachRow(rows, []any{&id, &wrappingKey, &wrapped, &isErased, &servesEffects}, add)
			return err
		})

	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	return s.pool.SendBatch(ctx, &batch).Close()
}
