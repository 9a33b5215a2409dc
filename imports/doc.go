// Package imports turns the rows of CSV and JSON Lines files into commands, for the subcommand `import`. The package
// imports/xlsx adds Excel workbooks.
//
// If the columns of a file are the fields of one command, the subcommand needs no code. For any other file, write a
// [Spec], test it with [Spec.Read], and pass it to [Part]. The guide is
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/import.md.
//
// # Files
//
// The import finds the separator (a comma, a semicolon, a vertical bar, a tab or spaces), and skips empty rows and
// title rows above the header. The file may be gzipped. If it is not UTF-8, the import asks for its encoding. Do not
// pass --encoding for UTF-8, because it would garble the text. In a file of refused rows, the column import_error has
// the reason, and also records how the original file spelled its numbers and dates.
//
// A value such as 1.234 or 01/02/03 can be read in several ways. The other values of its column then decide, such as
// 2,55 or 24/12/99. If they do not, the import refuses the file, and asks for --decimal or --date-order. In a date with
// points and a year of four digits, the day precedes the month, unless the column or the flag says otherwise. With
// --time-zone, a date in a query is still a day in UTC, so query such data with times that have an offset.
//
// Columns without a name are not read, and those with the same name cannot be.
//
// # Imports without code
//
// Numbers and times have the spellings of [Row]. An enum value is its word, name or number, and a duration is written
// like 90s, 1h30m or 1:30:00. A list or a whole message is JSON. An empty cell leaves its field unset. The flag
// --column names a nested field by its path, such as price.amount.
package imports
