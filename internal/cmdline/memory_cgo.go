//go:build cgo

package cmdline

// heapRatio is the share of a container's memory limit that the heap may use. It is lower than without cgo, because
// Pebble then allocates the read cache and the write buffers of the local stores outside the heap. During a restore,
// that is up to a fifth of the gigabyte that a command processor usually has.
const heapRatio = 0.4
