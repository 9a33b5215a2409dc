// Package lists implements lists. A list is the built-in projection that any aggregate type can have without custom
// code. It has one row for each stream, with the current state as computed by the type's decider.
//
// # Reasons
//
// A list should be about as fast as a table that was written by hand, and reports read the same rows with SQL.
//
//   - A row has the state as jsonb. Text would be a little faster to write, but the view would have to parse it for
//     each field, which takes more than ten times as long.
//   - Each declared field has an index on an expression, so a new field needs no rebuild. The columns of the SQL view
//     are the same expressions.
//   - Times and amounts have real columns, because parsing them out of JSON is the most expensive part of such
//     expressions. Each time and amount of the view has a column, declared or not, so a new field still needs no
//     rebuild.
//   - An enum is indexed by its word. The API sorts by its number, so it reads one range of that index for each value.
//   - A text has two indexes. A B-tree of its beginning serves the API's order, by code points. A radix
//     tree serves SQL clients, because that B-tree cannot hold long texts.
//   - The index of created_at includes the ID. Otherwise, the default page would have to sort all rows that were
//     created at the same time.
//   - A backlog is written in bulk, with larger batches and a pending list for the index of the words. A large batch
//     writes its new rows with COPY. A small batch uses only an upsert, which needs fewer round trips.
//   - While a version is filled, its rows stay in memory across batches (held.go).
//
// Each event updates all indexes of its row, so the size of the indexes depends on how many rows change between two
// runs of autovacuum. BenchmarkUpdates prints these sizes over time.
package lists
