// Package wire defines commands and outcomes with all fields that their records have, and the values of these fields.
// It is the half of package event that applications do not need. docs/format/records.md describes the records.
package wire
