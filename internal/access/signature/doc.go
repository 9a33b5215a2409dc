// Package signature signs and verifies the principals of commands and of forwarded HTTP requests.
//
// In Kafka, the record header cqrs-auth names the principal of a command. The header includes an HMAC of every part of
// the record that affects the decision. A client that can write to a commands topic but has no key therefore cannot
// impersonate a principal. It also cannot modify a signed command, move it to another stream or topic, or repeat it
// under another ID.
//
// The application signs with a [Keyring], whose keys can sign as any principal. Another service gets a [ServiceKey],
// which signs only for that service, or writes unsigned records to one of the [TrustedTopics]. See
// docs/format/principal.md for the format of the header.
package signature
