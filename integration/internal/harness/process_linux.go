package harness

import "syscall"

// dieWithTest makes the kernel kill the process if a test ends without cleaning up, as after a panic or a timeout.
func dieWithTest() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
