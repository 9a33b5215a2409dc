// Package password hashes, verifies and judges passwords: with argon2id, whose parameters are stored with the hash, a
// limit on parallel computations, and the policy of NIST SP 800-63B-4.
package password
