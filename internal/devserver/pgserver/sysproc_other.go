//go:build unix && !linux

package pgserver

import "syscall"

// deathSignal is always 0 here. On Linux, it is the signal that the server receives when this process dies.
var deathSignal syscall.Signal

// setDeathSignal does nothing on this operating system.
func setDeathSignal(*syscall.SysProcAttr) {}

// isMainThread is always false here, because only Linux lists child processes by thread.
func isMainThread() bool { return false }
