// Package planted helps tests verify that secrets and personal data are never stored in plain text. A test submits
// known values, reads everything in Kafka, the local stores and PostgreSQL, and searches that data for the values in
// all likely encodings.
package planted
