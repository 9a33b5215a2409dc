// Package personal contains the part of the support for personal data that the core needs: it finds the fields with
// the option (cqrsflow.v1.personal), clears them in states, checks that the marks of events and states agree, and
// recognizes events whose personal fields are encrypted.
//
// The encryption itself, the keys and the erasure are in the feature personaldata, which implements [Cipher]. See
// docs/guides/personal-data.md.
package personal
