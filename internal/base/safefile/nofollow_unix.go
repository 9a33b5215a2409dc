//go:build unix

package safefile

import (
	"os"
	"syscall"
)

// NoFollowFlags are flags for os.OpenFile. With them, opening a symbolic link fails, and opening a pipe does not block.
// They protect against a link or a pipe that is created after CheckRegular has returned.
const NoFollowFlags = syscall.O_NOFOLLOW | syscall.O_NONBLOCK

// hardLinked reports whether a file has more than one hard link.
func hardLinked(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink > 1
}
