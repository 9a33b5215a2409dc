// Package dirlock ensures that only one process at a time uses a directory.
//
// The lock is an advisory lock on a file inside the directory, and belongs to the open file. The operating system
// releases it when the process ends, even after kill -9, so there are never stale locks. The file itself stays. The
// lock also works between two users of a directory in the same process. Child processes do not inherit it.
package dirlock
