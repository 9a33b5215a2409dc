// Package password hashes and verifies passwords, and checks their strength. It uses argon2id, stores the parameters
// with each hash, limits parallel computations, and applies the policy of NIST SP 800-63B-4.
package password
