package pgserver

import "syscall"

// deathSignal ends the server if this process dies without stopping it. The kernel does not send it in all cases, and
// tests turn it off, so only stopOrphanedServer is reliable.
var deathSignal = syscall.SIGINT

func setDeathSignal(attr *syscall.SysProcAttr) { attr.Pdeathsig = deathSignal }

// isMainThread reports whether the calling goroutine runs on the first thread of the process.
func isMainThread() bool { return syscall.Gettid() == syscall.Getpid() }
