package erasure

import (
	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// subjectRows contains pairs of an event and a subject, by column.
type subjectRows struct {
	tenants, aggregates, streams, subjects []string
	versions                               []int64
}

func (r *subjectRows) add(e *event.Envelope, subject string) {
	r.tenants = append(r.tenants, e.Tenant)
	r.aggregates = append(r.aggregates, e.Aggregate)
	r.streams = append(r.streams, string(e.Stream))
	r.subjects = append(r.subjects, subject)
	r.versions = append(r.versions, int64(e.Version))
}

// queueUnencrypted adds the statement that inserts the rows into the table "unencrypted".
func (r *subjectRows) queueUnencrypted(statements *pgx.Batch) {
	if len(r.versions) == 0 {
		return
	}

	statements.Queue(`
		INSERT INTO unencrypted (tenant, aggregate, stream, subject, version)
		SELECT * FROM unnest($1::text[], $2::text[], $3::text[], $4::text[], $5::bigint[]) ON CONFLICT DO NOTHING`,
		r.tenants, r.aggregates, r.streams, r.subjects, r.versions)
}

// keyRows contains the keys that some events refer to, by column.
type keyRows struct {
	ids    []encryption.KeyID
	owners subjectRows
}

// add adds the keys of an event, if it has any.
func (r *keyRows) add(e *event.Envelope) {
	body, _ := encryption.Parse(e.Data) // a clear or altered body has no subjects
	for _, ciphertext := range body.Subjects {
		if personal.CheckSubject(ciphertext.Subject) == nil { // PostgreSQL may be unable to store an altered subject
			r.ids = append(r.ids, ciphertext.KeyID)
			r.owners.add(e, ciphertext.Subject)
		}
	}
}

// queueMissing adds the statement that inserts the keys that keysTable lacks into the table "missing".
func (r *keyRows) queueMissing(statements *pgx.Batch, keysTable string) {
	if len(r.ids) == 0 {
		return
	}

	// The scalar subquery looks up each key. With NOT EXISTS, PostgreSQL could choose a join that reads all keys.
	statements.Queue(`
		INSERT INTO missing (key_id, tenant, aggregate, stream, subject, version)
		SELECT * FROM unnest($1::uuid[], $2::text[], $3::text[], $4::text[], $5::text[], $6::bigint[]) AS needed (id)
		WHERE (SELECT true FROM `+keysTable+` k WHERE k.id = needed.id) IS NULL
		ON CONFLICT DO NOTHING`,
		r.ids, r.owners.tenants, r.owners.aggregates, r.owners.streams, r.owners.subjects, r.owners.versions)
}
