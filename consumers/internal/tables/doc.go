// Package tables runs the tables of package consumers/table as read models.
//
// A table has a typed column for each field, for filters and SQL clients, and a column with the encoded message, from
// which the next batch continues and the API responds. The typed columns alone could not restore every message.
//
// # Folding
//
// A handler names its rows only while it runs, and a query for each row would be slow. So a batch is folded in passes
// (pass.go). A pass treats the rows that are not in memory as new ones, and records their keys. One query then reads
// these rows. If none of them exists, the pass was right. Otherwise it is discarded, and the next pass knows more.
// Only a finished pass changes the rows in memory (changes.go), so a failing handler changes none.
//
// # Concurrent writers
//
// One process owns all partitions, but its predecessor may still be finishing a batch of another partition, which the
// checkpoints would not reveal. So each write also replaces the token in the table "revision", and fails if that is no
// longer the token from before its first read.
//
// A table of events (events.go) needs neither passes nor a token, because it never reads or changes a row.
package tables
