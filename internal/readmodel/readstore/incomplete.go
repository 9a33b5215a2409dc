package readstore

import (
	"context"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// This file detects the two cases in which a search can lack a match, so that Found.Incomplete reports them.

// MayMissPhrases reports whether a row may have a phrase of the filter after the words whose order is indexed.
func (s *States) MayMissPhrases(ctx context.Context, tenant string, filter StateFilter) (mayMiss bool, err error) {
	words := filter.Words
	if !slices.ContainsFunc(words, func(word fulltext.Word) bool { return !word.Prefix && len(word.Terms) > 1 }) {
		return false, nil
	}

	filter.Words = nil
	clause, _ := s.conditions(tenant, filter)
	clause.add(listing.MayBeLongSQL)
	// IS TRUE keeps PostgreSQL from preferring the index of the words to that of the few long rows.
	clause.add("(words @@ ?::tsquery AND NOT words @@ ?::tsquery) IS TRUE AND "+listing.IsLongSQL,
		listing.QueryInAnyOrder(words), listing.Query(words))
	err = s.pool.QueryRow(ctx, "SELECT EXISTS (SELECT"+s.from+clause.String()+")", clause.args...).Scan(&mayMiss)
	return mayMiss, s.wrapError(StoreError(ctx, "look for long rows", err))
}

// A change of a row can move it before the cursor of a search that is sorted by relevance, and no later page has it
// then. So such a cursor has a checksum of the IDs that came before its row, and each page compares it with the IDs
// that come before that row now.

// checksumOf returns a checksum of the IDs, except for one. It does not depend on their order.
func checksumOf(ids []string, except string) (sum uint32) {
	for _, id := range ids {
		if id != except {
			sum += uint32(xxhash.Sum64String(id))
		}
	}

	return sum
}

// CheckEarlier sets Incomplete if other rows precede a page of a search by relevance than the earlier pages had, and
// adds the checksum to the page's cursor. earlier contains the IDs that precede the page now.
func (f *Found) CheckEarlier(filter StateFilter, earlier []string) {
	if !filter.isRanked() {
		return
	}

	if filter.Cursor != "" {
		previous := decodeCursor(filter.Cursor)
		f.Incomplete = f.Incomplete || checksumOf(earlier, previous.ID) != previous.Earlier
		earlier = append(slices.DeleteFunc(earlier, func(id string) bool { return id == previous.ID }), previous.ID)
	}

	if f.Cursor == "" {
		return
	}

	for _, row := range f.Items {
		earlier = append(earlier, row.ID)
	}

	next := decodeCursor(f.Cursor)
	next.Earlier = checksumOf(earlier, next.ID)
	f.Cursor = next.String()
}
