// Package table reads CSV and JSON Lines as people, Windows and spreadsheets save them.
//
// [Open] copies the text into a temporary file, and finds the header. The rows can then be read any number of times,
// in order or by their [Place], with memory that does not depend on the size of the file.
//
// A value is never guessed. If it can be read in two ways, such as 01/02/2024 or 1.234, an option decides, or else the
// other values of its column. Otherwise it is an error. A column is scanned only when the first such value is read.
package table
