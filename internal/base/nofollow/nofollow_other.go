//go:build !unix

package nofollow

import "os"

// Flags is 0 on systems without O_NOFOLLOW, where only Check protects against links.
const Flags = 0

func hardLinked(os.FileInfo) bool { return false }
