//go:build !linux

package harness

import "syscall"

// dieWithTest does nothing here. Only Linux can kill a process when its parent ends.
func dieWithTest() *syscall.SysProcAttr { return nil }
