//go:build unix

package nofollow

import (
	"os"
	"syscall"
)

// Flags make an open fail on a symbolic link, and not wait for a pipe, even if one appears after Check.
const Flags = syscall.O_NOFOLLOW | syscall.O_NONBLOCK

func hardLinked(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink > 1
}
