// Package safefile handles files in directories that users choose, and that others may have prepared or may use at the
// same time. It opens files without following links (nofollow.go), replaces them atomically (replace.go), locks
// directories (dirlock.go), and keeps secrets and data out of Git (gitignore.go).
package safefile
