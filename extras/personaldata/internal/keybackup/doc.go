// Package keybackup saves the data keys of personal data in a key file, and brings them back. It implements
// program.KeyBackup. docs/guides/backup.md is the guide.
//
// The events of a backup are encrypted, and never change. The key file is the only part that has to forget, so there is
// exactly one, and each backup replaces it (save.go). These rules hold wherever two versions of a key meet:
//
//   - A key that is erased in one place is erased in the result.
//   - Otherwise, a key that is live in one place is live in the result.
//   - No row is dropped.
//
// A restore checks all keys before it writes anything (restore.go). It also encrypts the personal fields that are clear
// text in its source (migrate.go).
package keybackup
