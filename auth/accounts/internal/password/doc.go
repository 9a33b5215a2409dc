// Package password hashes and verifies passwords, and checks their strength. It uses argon2id, stores the parameters
// with each hash, limits parallel computations, and applies the policy of NIST SP 800-63B-4.
//
// An imported hash has the prefix "imported:" until the first login. Other systems hash the exact bytes, and this
// package hashes the NFC form, so even an argon2id hash with the same parameters must be recognizable.
package password
