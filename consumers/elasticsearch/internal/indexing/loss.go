package indexing

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// checkpointID returns the ID of the tombstone whose version is a copy of a partition's checkpoint. No stream has such
// an ID.
func checkpointID(log string, partition int32) string {
	return fmt.Sprintf("checkpoint %s %d", log, partition)
}

// missingCopies returns the checkpoints whose copies in an index are older. Read the checkpoints before the call.
func (x Index) missingCopies(ctx context.Context, name string, all ...checkpoint) (missing []checkpoint, err error) {
	ids := make([]string, len(all))
	for i, stored := range all {
		ids[i] = checkpointID(stored.Log, stored.Partition)
	}

	copies, err := x.Client.Get(ctx, name, ids...)
	for i, stored := range copies {
		if stored.Version < all[i].Next {
			missing = append(missing, all[i])
		}
	}

	return missing, err
}

// isLost reports whether an index was deleted, replaced or restored, or has lost writes in another way. It is false if
// Elasticsearch cannot tell.
func (x Index) isLost(ctx context.Context, recorded status) bool {
	identity, err := x.Client.Identity(ctx, recorded.name)
	if err != nil {
		return false
	}
	if identity != recorded.identity {
		return true
	}
	if recorded.own.schemaVersion != x.SchemaVersion() { // Another release may have another format.
		return false
	}

	missing, err := x.missingCopies(ctx, recorded.name, recorded.own.checkpoints...)
	if err != nil || len(missing) == 0 {
		return false
	}

	first := missing[0]
	isConfirmed, err := x.Client.DeleteIfOlder(ctx, recorded.name, checkpointID(first.Log, first.Partition), first.Next)
	return err == nil && isConfirmed
}

// generatedName matches the name of an index without its prefix. The group is the part that all versions share.
var generatedName = regexp.MustCompile(`^([a-z0-9_]+-[0-9a-f]{8})-[0-9a-f]{8}$`)

// Abandoned returns the indexes with the client's prefix that the database does not know. A lost database or a
// forgotten consumer leaves them behind. They are never deleted, because they could belong to another installation.
func Abandoned(ctx context.Context, db pg.DB, client *elastic.Client) ([]string, error) {
	_, unknown, err := listIndexes(ctx, db, client)
	return unknown, err
}

// DeleteKnown deletes the indexes of a database.
func DeleteKnown(ctx context.Context, db pg.DB, client *elastic.Client) error {
	known, _, err := listIndexes(ctx, db, client)
	for _, name := range known {
		err = errors.Join(err, client.Delete(ctx, name))
	}

	return err
}

// listIndexes returns the generated indexes with the client's prefix, by whether the database knows them.
func listIndexes(ctx context.Context, db pg.DB, client *elastic.Client) (known, unknown []string, err error) {
	names, err := client.List(ctx, "")
	if err != nil {
		return nil, nil, err
	}

	rows, _ := db.Query(ctx, `SELECT consumer || '-' || left(id::text, 8) FROM {meta}.consumers`)
	consumers, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil && !pg.IsMissing(pg.SQLState(err)) {
		return nil, nil, readstore.StoreError(ctx, "list the search indexes", err)
	}

	for _, name := range names {
		switch match := generatedName.FindStringSubmatch(strings.TrimPrefix(name, client.Name(""))); {
		case match == nil:
		case slices.Contains(consumers, match[1]):
			known = append(known, name)
		default:
			unknown = append(unknown, name)
		}
	}

	return known, unknown, nil
}
