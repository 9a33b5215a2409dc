//go:build !unix

package safefile

import "os"

// NoFollowFlags is 0 on systems without O_NOFOLLOW, where only CheckRegular protects against links.
const NoFollowFlags = 0

// hardLinked always returns false, because the number of links is not available on these systems.
func hardLinked(os.FileInfo) bool { return false }
