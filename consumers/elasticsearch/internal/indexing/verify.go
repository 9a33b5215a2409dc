package indexing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// catchUpTimeout is how long a verification waits for an index that is being built, or lags behind its lists.
const catchUpTimeout = time.Minute

// Verify compares the active version of an index of states with the rows of its lists, while both keep changing. A
// built-in index has no sources, so only the versions of its documents are compared. progress gets the number of
// compared rows.
func (x Index) Verify(ctx context.Context, db pg.DB, progress func(done, total int64)) (postgres.Comparison,
	error,
) {
	result := postgres.Comparison{Projection: x.Name(), Differences: []postgres.Difference{}}
	current, err := x.awaitComplete(ctx, db)
	if err != nil {
		return result, err
	}
	if current.own.schemaVersion != x.SchemaVersion() {
		return result, fmt.Errorf("%w: the index belongs to another release of the program; verify it with that "+
			"release, or after the deployment", event.ErrInvalid)
	}

	v := newVerification(db, x, current)
	v.result = &result
	err = v.eachPage(ctx, "id, tenant", "true", nil, func(addresses []event.Address) error {
		progress(result.Rows, 0)
		return v.compareRows(ctx, addresses)
	})
	if err != nil {
		return result, err
	}

	err = x.Client.Scan(ctx, current.name, func(ids []string) error { return v.findExtra(ctx, ids) })
	return result, err
}

// awaitComplete returns the status of the active version, once it is filled and no other version is being built. It
// waits because each rebuild of a list is followed by a rebuild of its indexes.
func (x Index) awaitComplete(ctx context.Context, db pg.DB) (status, error) {
	const pollInterval = 250 * time.Millisecond
	for began := time.Now(); time.Since(began) < catchUpTimeout; {
		current, err := x.readStatus(ctx, db, activeVersion)
		if err != nil && !pg.IsMissing(pg.SQLState(err)) {
			return status{}, err
		}
		if err == nil && current.isFilled && current.own.building == 0 {
			return current, nil
		}

		if err := x.explainUnusable(ctx, errFilling); !errors.Is(err, errFilling) {
			return status{}, err
		}

		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return status{}, err
		}
	}

	return status{}, fmt.Errorf("%w: the index is being filled or rebuilt; `cqrsflow projection list` shows its "+
		"progress", event.ErrUnavailable)
}

// verification is the state of one call of Verify.
type verification struct {
	rowReader
	result *postgres.Comparison
}

func newVerification(db pg.DB, x Index, current status) *verification {
	v := &verification{}
	v.rowReader = rowReader{db: db, index: x, status: current, check: v.checkSameIndex}
	return v
}

func (v *verification) checkSameIndex(current status) error {
	if current.name != v.status.name {
		return fmt.Errorf("%w: the index was replaced during the verification", event.ErrUnavailable)
	}

	return nil
}

func (v *verification) report(id string, detail string) {
	v.result.Drift++
	if len(v.result.Differences) < postgres.MaxListed {
		difference := postgres.Difference{Table: "document", Key: id, Detail: detail}
		v.result.Differences = append(v.result.Differences, difference)
	}
}

// compareRows reports the documents that differ although the index has caught up and their rows have not changed.
func (v *verification) compareRows(ctx context.Context, addresses []event.Address) error {
	before, err := v.compare(ctx, addresses)
	if err != nil {
		return err
	}

	for _, compared := range before {
		if !compared.isHidden {
			v.result.Rows++
		}
	}

	if !slices.ContainsFunc(before, func(c comparison) bool { return c.difference != "" }) {
		return nil
	}

	if err := v.catchUp(ctx); err != nil {
		return err
	}

	after, err := v.compare(ctx, addresses)
	for i, compared := range after {
		if compared.difference == "" || compared.version != before[i].version {
			continue
		}

		v.report(string(addresses[i].Key()), compared.difference)
		if compared.isRejected {
			v.result.Rejected++
		}
	}

	return err
}

func (v *verification) catchUp(ctx context.Context) error {
	current, err := v.index.readStatus(ctx, v.db, v.status.own.number)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if err := v.index.awaitLists(ctx, v.db, current); err != nil {
		return fmt.Errorf("the index is behind its lists; `cqrsflow consumer list` shows why: %w", err)
	}

	return nil
}

// comparison is the result for one row.
type comparison struct {
	version  int64
	isHidden bool
	// difference is empty if the index has the right document.
	difference string
	// isRejected is true if the row is at fault, so that a new index would lack its document, too.
	isRejected bool
}

// readBoth reads the documents before the rows, so that no document can be newer than its rows.
func (v *verification) readBoth(ctx context.Context, addresses []event.Address) ([]*row, []elastic.Stored, error) {
	ids := make([]string, len(addresses))
	for i, address := range addresses {
		ids[i] = string(address.Key())
	}

	documents, err := v.index.Client.Get(ctx, v.status.name, ids...)
	if err != nil {
		return nil, nil, err
	}

	rows, err := v.read(ctx, addresses)
	return rows, documents, err
}

func (v *verification) compare(ctx context.Context, addresses []event.Address) ([]comparison, error) {
	rows, documents, err := v.readBoth(ctx, addresses)
	if err != nil {
		return nil, err
	}

	results := make([]comparison, len(rows))
	for i, source := range rows {
		if results[i], err = v.index.compare(source, documents[i]); err != nil {
			return nil, err
		}
	}

	return results, nil
}

func (x Index) compare(source *row, stored elastic.Stored) (comparison, error) {
	version, err := source.externalVersion()
	if err != nil {
		return comparison{}, err
	}

	wanted, buildErr := x.appendDocument(nil, source)
	result := comparison{version: version, isHidden: buildErr != nil || string(wanted) == elastic.Tombstone}
	switch {
	case buildErr != nil:
		result.difference = buildErr.Error()
		result.isRejected = true
	case !stored.Found:
		result.difference = "it is missing"
	case stored.Version != version:
		result.difference = fmt.Sprintf("it has the version %d instead of %d", stored.Version, version)
	case x.Custom == nil, bytes.Equal(stored.Source, wanted):
	case string(stored.Source) == elastic.Rejected:
		result.difference = "it was rejected; the dead letters or the log of the role project have the reason"
		result.isRejected = true
	default:
		result.difference = "it is not the result of the function for its rows"
	}

	return result, nil
}

// findExtra reports the documents that have no row.
func (v *verification) findExtra(ctx context.Context, ids []string) error {
	v.result.Seen += int64(len(ids))
	addresses := v.index.addressesOf(ids)
	versions, err := v.versions(ctx, v.index.List, addresses)
	if err != nil {
		return err
	}

	for i, address := range addresses {
		if versions[address] == 0 {
			v.report(ids[i], "there is no such stream")
		}
	}

	return nil
}
