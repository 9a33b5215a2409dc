package indexing

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// rowsPerRead is the number of rows that are read, and held in memory, at a time.
const rowsPerRead = 500

// row is a row of a list's table, which also has the rows of hidden and deleted streams. A row that does not exist has
// the version 0.
type row struct {
	elastic.Row
	address event.Address
	// view is set for a custom index, and Row.State for a built-in index. Both are empty if the stream is hidden.
	view any
	// references and joined have an element for each join: the ID in the field, and the row with that ID or nil.
	references []string
	joined     []*row
}

// rowReader reads the rows from which the documents of a version are built.
type rowReader struct {
	db    pg.DB
	index Index
	// status selects the versions of the index and of the lists.
	status status
	// check gets the status at the time of each read, and can fail the read. A crash of PostgreSQL can lose rows at any
	// time, and their outdated documents would stay in the index until the streams change again.
	check func(status) error
	// ignores, if set, reports whether the content of a row of the index's list is not needed.
	ignores func(event.Address, event.Version) bool
}

func (r rowReader) table(list *listing.List) string {
	return pgx.Identifier{r.db.Version(list.Name(), r.status.lists[list.Name()].number), "states"}.Sanitize()
}

// query runs a statement, and calls visit for each result after it has been scanned into the targets.
func (r rowReader) query(ctx context.Context, sql string, args, targets []any, visit func() error) error {
	var statements pgx.Batch // one transaction
	var current status
	r.index.queueStatus(&statements, r.db, r.status.own.number, &current)
	// Force the use of an index. PostgreSQL would plan a sequential scan while the table is nearly empty, and would
	// keep that plan for a while after the table has grown.
	statements.Queue(`SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`)
	statements.Queue(sql, args...).Query(func(rows pgx.Rows) error {
		_, err := pgx.ForEachRow(rows, targets, visit)
		return err
	})
	if err := r.db.SendBatch(ctx, &statements).Close(); err != nil {
		return r.index.storeError(ctx, "read the rows", err)
	}

	for name, list := range r.status.lists {
		if current.lists[name].number != list.number {
			return fmt.Errorf("%w: the list %s has just been replaced", runner.ErrHeld, name)
		}
	}

	return r.check(current)
}

// byAddress is the condition for the arguments of addressArgs.
const byAddress = `(id, tenant) IN (SELECT * FROM unnest($1::text[], $2::text[]))`

func addressArgs(addresses []event.Address) []any {
	ids := make([]string, len(addresses))
	tenants := make([]string, len(addresses))
	for i, address := range addresses {
		ids[i] = string(address.Stream)
		tenants[i] = address.Tenant
	}

	return []any{ids, tenants}
}

// rowsSQL returns the statement that selects some rows of the index's list, and each of their joined rows once. It must
// be one statement, so that the sum of the joined versions comes from one snapshot. The first column is the number of
// the join, or -1.
func (r rowReader) rowsSQL() string {
	const columns = `id, tenant, version, created_at, updated_at`
	content := `convert_to(state::text, 'UTF8')`
	if r.index.Custom != nil {
		content = `CASE WHEN state IS NOT NULL THEN snapshot END`
	}

	var references []string
	var joined strings.Builder
	for i, join := range r.index.joins() {
		tenant := "''"
		if join.List.Type.Tenanted {
			tenant = "tenant"
		}

		references = append(references, join.Field.UntruncatedSQL())
		fmt.Fprintf(&joined, ` UNION ALL SELECT %d, %s, %s, NULL FROM %s
			WHERE (id, tenant) IN (SELECT refs[%d], %s FROM page)`, i, columns, content, r.table(join.List), i+1, tenant)
	}

	return fmt.Sprintf(`WITH page AS (SELECT %s, %s, ARRAY[%s]::text[] AS refs FROM %s WHERE %s)
		SELECT -1, * FROM page%s`,
		columns, content, strings.Join(references, ", "), r.table(r.index.List), byAddress, &joined)
}

// read returns a row of the index's list for each address, with its joined rows.
func (r rowReader) read(ctx context.Context, addresses []event.Address) ([]*row, error) {
	own := make(map[event.Address]*row, len(addresses))
	joined := map[event.Address]*row{}
	var join int
	var scanned row
	var content []byte
	targets := []any{
		&join, (*string)(&scanned.ID), &scanned.Tenant, (*int64)(&scanned.Version), &scanned.Created, &scanned.Updated,
		&content, &scanned.references,
	}
	err := r.query(ctx, r.rowsSQL(), addressArgs(addresses), targets, func() error {
		list, found := r.index.List, own
		if join >= 0 {
			list, found = r.index.joins()[join].List, joined
		}

		stored := new(scanned)
		stored.address = list.Type.At(stored.Tenant, stored.ID)
		found[stored.address] = stored
		if join < 0 && r.ignores != nil && r.ignores(stored.address, stored.Version) {
			return nil
		}

		return r.decode(list, stored, content)
	})
	if err != nil {
		return nil, err
	}

	rows := make([]*row, len(addresses))
	for i, address := range addresses {
		if rows[i] = own[address]; rows[i] == nil {
			rows[i] = &row{address: address}
		}

		for n, id := range rows[i].references {
			target := r.index.joins()[n].List.Type.At(address.Tenant, event.StreamID(id))
			rows[i].joined = append(rows[i].joined, joined[target])
		}
	}

	return rows, nil
}

// decode sets the state or the view of a row.
func (r rowReader) decode(list *listing.List, target *row, content []byte) error {
	if r.index.Custom == nil || content == nil {
		target.State = string(content)
		return nil
	}

	return usercode.Catch(func() error {
		state, err := list.Type.Codec.DecodeState(content)
		if err != nil {
			return fmt.Errorf("state of %s: %w", target.address, err)
		}

		target.view = list.Type.View(state)
		return nil
	})
}

// versions returns the versions of some rows of a list.
func (r rowReader) versions(
	ctx context.Context, list *listing.List, addresses []event.Address,
) (map[event.Address]event.Version, error) {
	found := make(map[event.Address]event.Version, len(addresses))
	var id, tenant string
	var version int64
	sql := `SELECT id, tenant, version FROM ` + r.table(list) + ` WHERE ` + byAddress
	err := r.query(ctx, sql, addressArgs(addresses), []any{&id, &tenant, &version}, func() error {
		found[list.Type.At(tenant, event.StreamID(id))] = event.Version(version)
		return nil
	})
	return found, err
}

// eachPage calls visit with the addresses of the index's rows that meet a condition, in pages. The rows are ordered by
// two expressions, which must identify a row and match an index. The condition's arguments begin at $3.
func (r rowReader) eachPage(
	ctx context.Context, order, condition string, args []any, visit func([]event.Address) error,
) error {
	sql := fmt.Sprintf(`SELECT id, tenant, %[1]s FROM %[2]s WHERE %[3]s AND (%[1]s) > ($1, $2) ORDER BY 3, 4 LIMIT %[4]d`,
		order, r.table(r.index.List), condition, rowsPerRead)
	var id, tenant string
	var last [2]string
	for {
		var page []event.Address
		pageArgs := append([]any{last[0], last[1]}, args...)
		err := r.query(ctx, sql, pageArgs, []any{&id, &tenant, &last[0], &last[1]}, func() error {
			page = append(page, r.index.List.Type.At(tenant, event.StreamID(id)))
			return nil
		})
		if err != nil || len(page) == 0 {
			return err
		}

		if err := visit(page); err != nil || len(page) < rowsPerRead {
			return err
		}
	}
}

// eachReferrer calls visit with the addresses of the rows whose field refers to one of the streams, in pages.
func (r rowReader) eachReferrer(
	ctx context.Context, join Join, streams []event.Address, visit func([]event.Address) error,
) error {
	idsByTenant, err := r.groupByReferringTenant(ctx, join, streams)
	if err != nil {
		return err
	}

	indexed, _ := join.Field.SQL() // the beginning of the text
	condition := fmt.Sprintf(`tenant = $3 AND %s = ANY(ARRAY(SELECT left(unnest($4::text[]), %d)))`,
		indexed, listing.PrefixLength)
	for tenant, ids := range idsByTenant {
		if err := r.eachPage(ctx, indexed+", id", condition, []any{tenant, ids}, visit); err != nil {
			return err
		}
	}

	return nil
}

// groupByReferringTenant returns the IDs of the streams to which the rows of each tenant can refer. The index of a
// field begins with the tenant, so each tenant must be searched for the referrers of a shared stream.
func (r rowReader) groupByReferringTenant(
	ctx context.Context, join Join, streams []event.Address,
) (map[string][]string, error) {
	ids := map[string][]string{}
	for _, stream := range streams {
		ids[stream.Tenant] = append(ids[stream.Tenant], string(stream.Stream))
	}

	if len(streams) == 0 || join.List.Type.Tenanted == r.index.List.Type.Tenanted {
		return ids, nil
	}

	sql := fmt.Sprintf(`WITH RECURSIVE tenants (name) AS (
			SELECT min(tenant) FROM %[1]s
			UNION ALL SELECT (SELECT min(tenant) FROM %[1]s WHERE tenant > name) FROM tenants WHERE name IS NOT NULL
		) SELECT name FROM tenants WHERE name IS NOT NULL`, r.table(r.index.List))
	shared := map[string][]string{}
	var tenant string
	err := r.query(ctx, sql, nil, []any{&tenant}, func() error {
		shared[tenant] = ids[""]
		return nil
	})
	return shared, err
}
