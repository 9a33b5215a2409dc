// Package planted is for tests which check that secrets and personal data are stored nowhere in the clear. They plant
// values, read everything in Kafka, the local stores and PostgreSQL, and search it for the values in all likely
// encodings.
package planted
