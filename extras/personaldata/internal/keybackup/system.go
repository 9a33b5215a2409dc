package keybackup

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keyfile"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// batchSize is the number of keys or events for which one statement is sent to PostgreSQL.
const batchSize = 5000

func namesOf(system program.BackupSystem) pg.Names {
	return pg.Names{Prefix: system.Settings.General.Prefix}
}

func newReader(ctx context.Context, system program.BackupSystem) (*keystore.Reader, error) {
	return keystore.NewReader(ctx, system.Settings.Postgres.Database(), namesOf(system))
}

// identify returns a header with the fields that identify a system. The prefix is not enough, because a copy for tests
// usually has the same prefix and the same keys, but other erasures.
func identify(ctx context.Context, system program.BackupSystem) (keyfile.Header, error) {
	header := keyfile.Header{Prefix: system.Settings.General.Prefix}
	ids, err := system.Program.Topology(system.Client, system.Settings).RecordedTopicIDs(ctx)
	if err != nil {
		return header, fmt.Errorf("identify the system by its topics: %w", err)
	}

	for _, id := range ids {
		header.TopicIDs = append(header.TopicIDs, hex.EncodeToString(id[:]))
	}

	slices.Sort(header.TopicIDs)
	return header, nil
}

// isSameSystem reports whether two headers identify the same system. One common topic is enough, because releases add
// and remove aggregate types.
func isSameSystem(a, b keyfile.Header) bool {
	isCommon := func(id string) bool { return slices.Contains(b.TopicIDs, id) }
	return a.Prefix == b.Prefix && slices.ContainsFunc(a.TopicIDs, isCommon)
}

// count adds a row to the description of its file.
func count(file *program.KeyFile, row *keystore.Row) {
	switch {
	case row.IsLive():
		file.Live++
	case row.IsErased():
		file.Erased++
	default:
		file.Lost++
	}
}
