//go:build !unix

package nofollow

import "os"

// Flags is 0 on systems without O_NOFOLLOW, where only Check protects against links.
const Flags = 0

// hardLinked always returns false, because the number of links is not available on these systems.
func hardLinked(os.FileInfo) bool { return false }
