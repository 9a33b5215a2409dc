//go:build !cgo

package cmdline

// heapRatio is the share of a container's memory limit that the heap may use. The rest is for bursts, and for memory
// that the garbage collector does not count, such as mapped files.
const heapRatio = 0.6
