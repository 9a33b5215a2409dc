// Package imports turns the rows of CSV and JSON Lines files into commands, for the subcommand `import`.
//
// If the columns of a file are the fields of one command, the subcommand needs no code. For any other file, write a
// [Spec], test it with [Spec.Read], and pass it to [Part]. The guide is
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/import.md.
package imports
